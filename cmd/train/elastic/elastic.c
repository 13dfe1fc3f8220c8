/* The hosts of an elastic run, and the weights that their workers hold. */
#include "cmd/train/elastic/elastic.h"

#include <math.h>
#include <stdio.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/network_flags.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/attempt/attempt.h"
#include "cmd/train/elastic/changes.h"
#include "cmd/train/elastic/terms.h"
#include "cmd/train/plan/train_layout.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/elastic/driver.h"
#include "lib/elastic/members.h"
#include "lib/elastic/orphans.h"
#include "lib/elastic/owners.h"
#include "lib/hosts/hosts_load.h"
#include "lib/metrics/metrics.h"
#include "lib/orchestrator/adoption.h"
#include "lib/provision/outputs/outputs.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/run_file.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "runtime/job/conflicts.h"
#include "runtime/job/job_parallel.h"

#define SETTLE_S  5.0	/* hosts join no sooner after the last change, as several may come back */
#define PREPARE_S 10.0	/* longest wait of a resize for its new hosts */
#define ABSENT_S  120.0 /* a command restarts without a dropped host no sooner than this */

enum { CHANGES_SHOWN = 100 };

struct elastic {
	struct train *train;
	struct train_pool pool;
	uint64_t inherited;    /* step that the survivors hold; 0: start from a checkpoint */
	struct host **retired; /* host arrays of earlier views, which sessions borrow */
	size_t retired_count;
	/* Step and best score at the resume; changed test data reset the score. */
	uint64_t first_step;
	struct best first_best;
	struct hosts next;	/* of the next attempt, as last observed */
	struct hosts unasked;	/* as in struct driver_facts */
	struct hosts remaining; /* of the attempt, once it has dropped a host; else empty */
	double dropped;		/* clock_now when it first did so */
	struct json *changes;	/* array of the membership changes */
	size_t offered;	 /* ranks chosen for the attempt, of which a layout may leave some out */
	char *why;	 /* reason of the change under way; NULL: the run starts */
	bool takes_over; /* workers of the last orchestrator may wait, until the first attempt */
	bool restarts;	 /* a command restarts in each attempt: workers keep no state */
	bool keeps;	 /* workers keep the whole state of training between views */
	bool alone;	 /* a script trains by itself, without checkpoints */
	double began;	 /* clock_now when training last began */
	double stepped;	 /* time of the last step; 0: none yet */
	double resized;	 /* time of a resize since the hosts were chosen; 0: none */
	bool resizing;	 /* that resize may still change the hosts */
	char cause[64];	 /* of that resize */
};

/* True while further hosts may soon be ready. A command that lacks a host takes any checkpoint. */
static bool settles(const struct elastic *elastic, bool defers)
{
	if (elastic->resized > 0)
		return clock_now() < elastic->resized + PREPARE_S &&
		       members_prepare(&elastic->pool.members);
	return defers || (!elastic->remaining.count && clock_now() < elastic->began + SETTLE_S);
}

static void set_why(struct elastic *elastic, char *why)
{
	free(elastic->why);
	elastic->why = why;
}

static const struct hosts *training_hosts(const struct elastic *elastic)
{
	return elastic->remaining.count ? &elastic->remaining : &elastic->train->hosts;
}

static const char *find_obstacle(const struct train *train)
{
	return train->hooks.obstacle ? train->hooks.obstacle(train->hooks.arg) : NULL;
}

/* True if the run has room for a host that is absent. */
static bool awaits_host(const struct members *members, size_t ranks)
{
	for (size_t i = 0; i < members->count; i++)
		if (members->entries[i].lost)
			return members_most(members) > ranks;
	return false;
}

static enum supervise_pause elastic_pauses(void *arg, bool defers)
{
	struct elastic *elastic = arg;
	struct train *train = elastic->train;
	const struct hosts *training = training_hosts(elastic);
	const char *obstacle = find_obstacle(train);
	const char *owner = obstacle ? obstacle : owners_reason(&elastic->pool.members, training);
	struct driver_change change = {
		.ranks = elastic->remaining.count ? hosts_slots(training) : elastic->offered,
		.next_ranks = members_ranks(&elastic->pool.members, IGNORE_ERROR),
		.evicted = owner,
		.removed = members_miss(&elastic->pool.members, training),
		.settling = settles(elastic, defers),
		.skips = elastic->remaining.count && clock_now() > elastic->dropped + ABSENT_S,
		.identical = attempt_is_replicated(train) &&
			     (train_plan_is_plain(train) || !job_compresses(&train->load->job)),
	};
	struct hosts next = members_next(&elastic->pool.members, change.next_ranks);
	enum supervise_pause pause;

	members_announce(&elastic->pool.members);
	change.staying = members_staying(training, &next);
	free(next.entries);
	elastic->resizing &= change.removed || change.next_ranks != change.ranks ||
			     awaits_host(&elastic->pool.members, change.ranks);
	pause = driver_pause(&change);
	if (pause == SUPERVISE_CONTINUE)
		return pause;
	elastic->pool.pausing = true;
	pause = elastic->keeps ? pause : SUPERVISE_SAVE;
	set_why(elastic, owner			? xstrdup(owner)
			 : elastic->resized > 0 ? xstrdup(elastic->cause)
						: xasprintf("hosts for %zu ranks are available",
							    change.next_ranks));
	log_info("%s; %s before changing hosts", elastic->why,
		 elastic->restarts	    ? "stopping the program"
		 : pause == SUPERVISE_LEAVE ? "finishing the step"
					    : "saving a checkpoint");
	return pause;
}

/* Writes the hosts and the options to the run directory, for a later resume. */
static void elastic_record(const struct elastic *elastic)
{
	const struct train *train = elastic->train;
	char ranks[64];

	if (!roles[train->role].records)
		return;
	snprintf(ranks, sizeof(ranks), "%zu..%zu", elastic->pool.members.least,
		 elastic->pool.members.most);
	members_record(&elastic->pool.members, &train->rundir);
	terms_record(&train->rundir, train->flags, ranks);
}

static int read_hosts(struct hosts *hosts, const char *spec, struct error *err)
{
	SCOPED(problems_release) struct problems problems = { 0 };
	int status = hosts_load(hosts, spec, &problems, err);

	if (status < 0 && problems.count)
		error_set(err, "%s", buf_text(&problems.text));
	return status;
}

int elastic_change(struct elastic *elastic, const struct json *request, struct hosts *hosts,
		   bool only_names, struct error *err)
{
	const char *range = json_get_text(request, "ranks");
	struct members *members = &elastic->pool.members;
	struct members wanted = { .least = members->least, .most = members->most };
	struct hosts complete;
	size_t slots;
	bool remote;

	if (range && members_parse(&wanted, range, err) < 0)
		return -1;
	complete = hosts->count ? members_complete(members, hosts, only_names)
				: members_hosts(members);
	slots = hosts_slots(&complete);
	remote = hosts_remote(&complete);
	free(complete.entries);
	if (slots < wanted.least) {
		error_set(err,
			  "the run requires at least %zu ranks, but the hosts have only %zu; "
			  "change the range with --ranks",
			  wanted.least, slots);
	} else if (elastic->alone) {
		error_set(err, "the script runs its own training loop, so dstrain has no "
			       "checkpoints from which to restart it on other hosts or ranks");
	} else if (remote && !train_is_remote(elastic->train)) {
		error_set(err, "the run was started locally and cannot add remote hosts; stop it, "
			       "then resume it with --hosts");
	} else {
		members->least = wanted.least;
		members->most = wanted.most;
		if (hosts->count) {
			members_replace(members, hosts, only_names);
			train_subset_store(&elastic->train->subset, NULL, NULL, 0);
			train_subset_apply(&elastic->train->subset);
		}
		elastic_record(elastic);
		elastic->resized = clock_now();
		elastic->resizing = true;
		snprintf(elastic->cause, sizeof(elastic->cause), "%s",
			 json_get_text_or(request, "why", "resize requested"));
		return 0;
	}
	return -1;
}

static int elastic_resize(void *arg, const struct json *question, struct error *err)
{
	const char *spec = json_get_text(question, "hosts");
	SCOPED(hosts_release) struct hosts hosts = { 0 };

	if (spec && read_hosts(&hosts, spec, err) < 0)
		return -1;
	network_flags_keep_numbers(&hosts, ((struct elastic *)arg)->train->rundir.path, NULL);
	return elastic_change(arg, question, &hosts, spec && !file_exists(spec), err);
}

static void elastic_lose(void *arg, const struct host *host, bool answers, const char *why)
{
	struct elastic *elastic = arg;
	SCOPED_FREE char *message = xasprintf("lost '%s': %s", host->name, why);

	if (members_lose(&elastic->pool.members, host->name, answers, why))
		alert_raise(&elastic->train->alerts, ALERT_LOST, message);
}

static bool elastic_reject(void *arg, const struct host *host, const char *why)
{
	struct elastic *elastic = arg;

	return members_reject(&elastic->pool.members, host->name, why);
}

static void elastic_lose_gpu(void *arg, const struct host *host)
{
	struct elastic *elastic = arg;

	members_drop_slot(&elastic->pool.members, host);
}

static void elastic_yield(void *arg, const struct host *host, const char *why)
{
	struct elastic *elastic = arg;

	owners_yield(&elastic->pool.members, host->name, why);
}

static void record_change(struct elastic *elastic, const struct change *change)
{
	struct json *line = change_json(change);

	if (!roles[elastic->train->role].records && !json_size(elastic->changes))
		changes_read(elastic->changes, elastic->train->rundir.path);
	metrics_write(elastic->train->metrics, line);
	json_add(elastic->changes, NULL, line);
}

static void elastic_drop(void *arg, const struct host *host, const char *why, uint64_t step)
{
	struct elastic *elastic = arg;
	const struct hosts *before = training_hosts(elastic);
	struct hosts left = { .entries = xcalloc(before->count, sizeof(*left.entries)) };

	why = why ? why : owners_reason(&elastic->pool.members, before);
	for (size_t i = 0; i < before->count; i++)
		if (strcmp(before->entries[i].name, host->name) != 0)
			left.entries[left.count++] = before->entries[i];
	if (!elastic->remaining.count)
		elastic->dropped = clock_now();
	free(elastic->remaining.entries);
	elastic->remaining = left;
	log_warn("%s", why);
	log_info(
		"continuing after step %llu with %zu of %zu ranks; the samples of '%s' are skipped "
		"until a restart at one of the script's checkpoints",
		(unsigned long long)step, hosts_slots(&left), hosts_slots(&elastic->train->hosts),
		host->name);
	record_change(elastic, &(struct change){ step, &left, why, NAN, .of_command = true });
}

void elastic_add_status(void *arg, struct json *to)
{
	const struct elastic *elastic = arg;
	size_t count = json_size(elastic->changes);
	struct json *members = json_add_array(to, "members");

	for (size_t i = count > CHANGES_SHOWN ? count - CHANGES_SHOWN : 0; i < count; i++)
		json_add(members, NULL, json_clone(json_at(elastic->changes, i)));
	members_add_lost(&elastic->pool.members, to);
	if (elastic->resizing)
		json_add_bool(to, "resizing", true);
}

/* Longest wait of workers that have lost contact with this process. */
static double orphan_seconds(const struct train *train)
{
	return train->flags->orphans_s > 0 ? train->flags->orphans_s : train_patience(train);
}

void elastic_launch(struct elastic *elastic, struct launch *launch)
{
	struct train *train = elastic->train;

	launch->supervise.elastic = &elastic->pool.hooks;
	launch->supervise.script.fewest = elastic->pool.members.least;
	if (elastic->restarts)
		return;
	launch->survivors = &train->survivors;
	launch->inherited = elastic->inherited;
	launch->replicated = attempt_is_replicated(train);
	launch->saved = train->saved_step == train->restore.step;
	for (size_t i = 0; i < train->totals.eval_count; i++)
		launch->evaluated |= train->totals.evals[i].step == train->restore.step;
	if (!elastic->keeps)
		return;
	launch->orphans_s = orphan_seconds(elastic->train);
	launch->outlives = elastic->train->flags->orphans_s > 0;
}

/* Moves the next hosts to train->hosts. */
static void elastic_choose(struct elastic *elastic)
{
	elastic->resized = 0;
	elastic->resizing = elastic->pool.pausing = false;
	elastic->remaining.count = 0;
	elastic->offered = hosts_slots(&elastic->next);
	ARRAY_APPEND(elastic->retired, elastic->retired_count, elastic->train->hosts.entries);
	members_choose(&elastic->pool.members, &elastic->next);
	elastic->train->hosts = elastic->next;
	elastic->next = (struct hosts){ 0 };
}

/* Records the ranks that train from now on. */
static void elastic_begun(void *arg, bool alone)
{
	struct elastic *elastic = arg;
	struct train *train = elastic->train;
	double now = clock_now();
	uint64_t step = elastic->restarts ? train->totals.step : train->restore.step;
	struct change change = {
		.step = step,
		.hosts = &train->hosts,
		.why = elastic->why,
		.pause_s = elastic->stepped > 0 ? now - elastic->stepped : NAN,
		.repeated = train->totals.step > step ? train->totals.step - step : 0,
		.of_command = elastic->restarts,
	};

	if (change.repeated)
		log_warn("resuming from the last checkpoint, because no worker has newer weights; "
			 "repeating %llu step%s",
			 (unsigned long long)change.repeated, change.repeated == 1 ? "" : "s");
	record_change(elastic, &change);
	elastic->began = now;
	elastic->alone = alone && !elastic->restarts;
	if (elastic->alone)
		log_warn("elastic training is unavailable, because dstrain cannot checkpoint a "
			 "script that does not call dstrain.attach; the run will end if a host is "
			 "lost");
}

int elastic_open(struct train *train, struct error *err)
{
	uint64_t orphans = train->flags->orphans_s > 0 ? FEATURE(ORPHANS) : 0;
	struct elastic *elastic = xcalloc(1, sizeof(*elastic));
	struct members *members = &elastic->pool.members;
	size_t ranks;

	*elastic = (struct elastic){
		.train = train,
		.changes = json_array_new(),
		.restarts = !job_kind(&train->load->job)->has_checkpoints,
		.keeps = job_kind(&train->load->job)->has_checkpoints &&
			 !job_divides_state(&train->load->job),
		.pool.members = { .files = &train->files,
				  .only = &train->subset.names,
				  .fits = train_layout_allows,
				  .arg = train },
		.pool.hooks = { .pauses = elastic_pauses,
				.begun = elastic_begun,
				.add_status = elastic_add_status,
				.lost = elastic_lose,
				.rejected = elastic_reject,
				.lost_gpu = elastic_lose_gpu,
				.dropped = elastic_drop,
				.owned = elastic_yield },
	};
	elastic->pool.hooks.arg = elastic;
	members_take(members, &train->hosts);
	train->elastic = elastic;
	train->pool = &elastic->pool;
	train->subset.members = members;
	/* A resume may have replaced the hosts on which workers are waiting. */
	if (train->rundir.path && orphans_may_wait(train->rundir.path)) {
		SCOPED_FREE char *pool = rundir_file(&train->rundir, RUNDIR_POOL);

		read_hosts(&elastic->pool.former, pool, IGNORE_ERROR);
	}
	if (conflicts_check(&train->load->job, FEATURE(ELASTIC) | orphans, err) < 0 ||
	    members_parse(members, train->flags->job.ranks, err) < 0)
		return -1;
	if (members_slots(members) < members->least)
		return error_set(err,
				 "--ranks requires at least %zu ranks, but the hosts have only %zu",
				 members->least, members_slots(members));
	ranks = members_ranks(members, err);
	if (!ranks)
		return -1;
	elastic->next = members_next(members, ranks);
	elastic_choose(elastic);
	return 0;
}

/* Hosts that their owners need are left out from the start. */
static void ask_owners(struct elastic *elastic)
{
	double deadline = clock_now() + PREPARE_S;

	if (!owners_ask(&elastic->pool.members))
		return;
	while (members_prepare(&elastic->pool.members) && clock_now() < deadline && !stop_signal())
		train_serve(elastic->train);
	owners_log(&elastic->pool.members);
}

/* The hosts on which workers of the last orchestrator may wait. Free only the entries. */
static struct hosts former_hosts(const struct elastic *elastic)
{
	struct hosts copy = { .count = elastic->pool.former.count };

	if (copy.count == 0)
		return members_hosts(&elastic->pool.members);
	copy.entries = xcalloc(copy.count, sizeof(*copy.entries));
	memcpy(copy.entries, elastic->pool.former.entries, copy.count * sizeof(*copy.entries));
	return copy;
}

bool elastic_begin(struct elastic *elastic)
{
	struct train *train = elastic->train;

	elastic->first_step = train->restore.step;
	elastic->first_best = train->restore.best;
	if (roles[train->role].has_logins)
		control_resize(train->server, elastic_resize, elastic);
	if (elastic->keeps && roles[train->role].has_logins &&
	    (train->flags->orphans_s > 0 || train_is_remote(elastic->train) ||
	     elastic->pool.former.count))
		elastic->takes_over = orphans_begin(&train->rundir, train->flags->job.ranks,
						    train->flags->orphans_s, train->survivors.mark);
	if (elastic->takes_over)
		elastic->unasked = former_hosts(elastic);
	elastic_record(elastic);
	ask_owners(elastic);
	return elastic->takes_over;
}

void elastic_observe(struct elastic *elastic, struct driver_facts *facts, struct error *shortage)
{
	const struct survivors *survivors = &elastic->train->survivors;
	const char *obstacle = find_obstacle(elastic->train);
	struct hosts next;

	control_server_poll(elastic->train->server);
	members_announce(&elastic->pool.members);
	facts->stop = stop_signal();
	facts->ranks = members_ranks(&elastic->pool.members, shortage);
	facts->owned = facts->ranks == 0 && owners_hold(&elastic->pool.members, shortage);
	if (obstacle) {
		facts->ranks = 0;
		error_set(shortage, "%s", obstacle);
	}
	facts->kept = attempt_kept_step(elastic->train);
	facts->unasked = elastic->unasked.count;
	next = members_next(&elastic->pool.members, facts->ranks);
	if (facts->ranks && elastic->why && train_layout_fits(elastic->train, &next, shortage) < 0)
		facts->ranks = 0;
	facts->kept_next = survivors_step(survivors, &next) == survivors_step(survivors, NULL);
	free(elastic->next.entries);
	elastic->next = next;
}

/* Starts the next view from the survivors' state if it `inherits`, otherwise from a checkpoint. */
static void choose_start(struct elastic *elastic, bool inherits)
{
	struct train *train = elastic->train;

	manifest_release(&train->restore);
	free(TAKE(train->restore_dir));
	elastic->inherited = inherits ? survivors_step(&train->survivors, &train->hosts) : 0;
	if (elastic->inherited) {
		train->restore.step = attempt_kept_step(train);
		train->restore.elapsed_s = train->totals.elapsed_s;
		train->restore.best = train->totals.best;
		return;
	}
	train_find_checkpoint(train, IGNORE_ERROR);
	if (train->restore.step == elastic->first_step)
		train->restore.best = elastic->first_best;
}

void elastic_prepare(struct elastic *elastic, bool inherits)
{
	struct train *train = elastic->train;

	elastic_choose(elastic);
	free(elastic->unasked.entries);
	elastic->unasked =
		(struct hosts){ .entries = xcalloc(train->hosts.count, sizeof(struct host)) };
	for (size_t i = 0; i < train->hosts.count; i++)
		if (!train->hosts.entries[i].local && elastic->keeps &&
		    roles[train->role].has_logins)
			elastic->unasked.entries[elastic->unasked.count++] =
				train->hosts.entries[i];
	if (elastic->takes_over && !elastic->why &&
	    (train->flags->orphans_s > 0 || !train->restore_dir))
		log_warn("cannot recover the weights from the workers of the interrupted run; "
			 "starting from step %llu",
			 (unsigned long long)train->restore.step);
	elastic->takes_over = false;
	if (elastic->why && !elastic->restarts) {
		choose_start(elastic, inherits);
		changes_log(elastic->offered, train->restore.step);
	}
}

void elastic_retry(struct elastic *elastic, struct attempt *attempt, const char *why)
{
	struct supervise *supervise = &attempt->launched.supervise;
	const char *owner = owners_reason(&elastic->pool.members, training_hosts(elastic));

	if (supervise->stepped > 0)
		elastic->stepped = supervise->stepped;
	if (why)
		set_why(elastic, xstrdup(why));
	if (why || (attempt->end != SUPERVISE_LOST && attempt->end != SUPERVISE_FAILED))
		return;
	if (!owner) { /* else it is logged, and its workers were late to leave */
		log_warn("%s", attempt->err.text);
		log_warn_lines(buf_text(&supervise->report), LOG_ALWAYS);
	}
	buf_release(&supervise->report);
	set_why(elastic, xstrdup(owner ? owner : attempt->err.text));
}

void elastic_adopt(struct elastic *elastic)
{
	struct train *train = elastic->train;
	struct hosts asked = elastic->unasked, *rest = &elastic->unasked;
	SCOPED_FREE bool *reached = xcalloc(asked.count, sizeof(*reached));
	size_t found = adoption_run(&(struct adoption){ .survivors = &train->survivors,
							.hosts = &asked,
							.files = &train->files,
							.fanout = train->flags->fanout,
							.server = train->server,
							.reached = reached });

	*rest = (struct hosts){ .entries = xcalloc(asked.count, sizeof(*rest->entries)) };
	for (size_t i = 0; i < asked.count; i++)
		if (!reached[i]) {
			rest->entries[rest->count++] = asked.entries[i];
			elastic_lose(elastic, &asked.entries[i], false, "host unreachable");
		} else if (found) {
			members_regain(&elastic->pool.members, asked.entries[i].name);
		}
	if (found) {
		log_info("reconnected to %zu worker%s", found, found == 1 ? "" : "s");
		ARRAY_APPEND(elastic->retired, elastic->retired_count, TAKE(asked.entries));
		if (!elastic->why)
			set_why(elastic, xstrdup("the orchestrator was restarted"));
	}
	free(asked.entries);
}

void elastic_end(struct elastic *elastic, bool abandoned)
{
	const struct survivors *survivors = &elastic->train->survivors;
	const struct train *train = elastic->train;

	if (train->outputs)
		outputs_finish(train->outputs, &survivors->sessions, train->server);
	if (survivors->mark[0] && provision_archive(&train->files))
		host_sessions_tidy(&survivors->sessions, &train->files.workdir,
				   train->flags->fanout);
	provision_remove_archive(&survivors->sessions, provision_archive(&train->files),
				 train->flags->fanout);
	if (!abandoned) {
		run_file_remove(train->rundir.path, RUNDIR_ORPHANS);
		return;
	}
	log_warn("the newest weights are on unreachable hosts, where workers keep them for up to "
		 "%s; resume the run within that time to recover them",
		 units_show_seconds(orphan_seconds(elastic->train)).text);
}

void elastic_free(struct elastic *elastic)
{
	if (!elastic)
		return;
	survivors_release(&elastic->train->survivors);
	for (size_t i = 0; i < elastic->retired_count; i++)
		free(elastic->retired[i]);
	free(elastic->retired);
	free(elastic->train->hosts.entries);
	elastic->train->hosts = (struct hosts){ 0 };
	members_release(&elastic->pool.members);
	json_free(elastic->changes);
	hosts_release(&elastic->pool.former);
	free(elastic->next.entries);
	free(elastic->remaining.entries);
	free(elastic->unasked.entries);
	free(elastic->why);
	free(elastic);
}

/* A run that outlives its hosts. */
#include "cmd/train/elastic.h"

#include <math.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/train/attempt.h"
#include "cmd/train/changes.h"
#include "cmd/train/job_load.h"
#include "cmd/train/members.h"
#include "cmd/train/orphans.h"
#include "cmd/train/owners.h"
#include "cmd/train/summary.h"
#include "cmd/train/train.h"
#include "cmd/train/views.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/metrics/metrics.h"
#include "lib/orchestrator/control_server.h"
#include "lib/orchestrator/launch.h"
#include "lib/orchestrator/status.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define SETTLE_S  5.0  /* hosts join no sooner after the last change, as several may come back */
#define PREPARE_S 10.0 /* a change by hand waits so long for its new hosts */

enum { LOOK_MS = 100, CHANGES_TOLD = 100 };

struct elastic {
	struct train *train;
	struct members members;
	struct supervise_elastic hooks;
	struct views views;
	struct json **changes; /* [change_count] */
	size_t change_count;
	char *why;	 /* reason of the change under way; NULL: the run starts */
	bool waits;	 /* for hosts */
	bool alone;	 /* a script trains by itself, without checkpoints */
	double began;	 /* clock_now when training last began */
	double stepped;	 /* and of the last step; 0: none yet */
	double resized;	 /* and of a change by hand since the hosts were chosen; 0: none */
	double advanced; /* and of the last step that was new */
	uint64_t furthest;
	uint64_t saved;		       /* step of the newest checkpoint */
	struct progress_totals totals; /* of all attempts */
};

/* True while further hosts may soon be ready. */
static bool settles(const struct elastic *elastic)
{
	return elastic->resized > 0 ? clock_now() < elastic->resized + PREPARE_S &&
					      members_prepare(&elastic->members)
				    : clock_now() < elastic->began + SETTLE_S;
}

static enum supervise_pause elastic_pauses(void *arg)
{
	struct elastic *elastic = arg;
	struct train *train = elastic->train;
	size_t now = hosts_slots(&train->hosts), ranks;
	const char *owner = owners_reason(&elastic->members, &train->hosts);
	struct error ignored;
	bool leave, keep;

	if (!owner && settles(elastic))
		return SUPERVISE_GO_ON;
	ranks = members_ranks(&elastic->members, train->load, &ignored);
	leave = owner || members_miss(&elastic->members, &train->hosts);
	if (!owner && (!ranks || (ranks == now && !leave)))
		return SUPERVISE_GO_ON;
	keep = ranks && views_need_no_checkpoint(&train->load->job, leave);
	free(elastic->why);
	elastic->why = owner		      ? xstrdup(owner)
		       : elastic->resized > 0 ? xstrdup("resized by hand")
					      : xasprintf("hosts for %zu ranks answer", ranks);
	log_info("%s; %s to go on", elastic->why,
		 keep ? "finishing the step" : "saving a checkpoint");
	return keep ? SUPERVISE_LEAVE : SUPERVISE_SAVE;
}

static int read_hosts(struct hosts *hosts, const char *spec, struct error *err)
{
	struct problems problems = { 0 };
	int status = hosts_load(hosts, spec, &problems, err);

	if (status < 0 && problems.count)
		error_set(err, "%s", buf_text(&problems.text));
	problems_release(&problems);
	return status;
}

/* Takes other hosts, another range of ranks, or both; for `dstrain resize`. */
static int elastic_resize(void *arg, const struct json *question, struct error *err)
{
	struct elastic *elastic = arg;
	struct members *members = &elastic->members;
	struct members wanted = { .least = members->least, .most = members->most };
	const char *spec = json_get_text(question, "hosts");
	const char *range = json_get_text(question, "ranks");
	struct hosts hosts = { 0 };
	size_t slots = members_slots(members);

	if ((range && members_parse(&wanted, range, err) < 0) ||
	    (spec && read_hosts(&hosts, spec, err) < 0))
		return -1;
	slots = spec ? hosts_slots(&hosts) : slots;
	if (slots < wanted.least) {
		error_set(err,
			  "the run needs at least %zu ranks, and the hosts have %zu; see --ranks",
			  wanted.least, slots);
	} else if (elastic->alone) {
		error_set(err, "its script trains by itself, without checkpoints to go on from");
	} else if (spec && hosts_remote(&hosts) && !elastic_remote(elastic)) {
		error_set(err, "the run began on this machine alone, without the files for others; "
			       "stop it, and resume it with --hosts");
	} else {
		members->least = wanted.least;
		members->most = wanted.most;
		if (spec)
			members_replace(members, &hosts, !file_exists(spec));
		members_record(&elastic->members, &elastic->train->rundir);
		elastic->resized = clock_now();
		return 0;
	}
	hosts_release(&hosts);
	return -1;
}

static void elastic_lose(void *arg, const struct host *host, bool answers, const char *why)
{
	struct elastic *elastic = arg;

	members_lose(&elastic->members, host->name, answers, why);
}

static void elastic_yield(void *arg, const struct host *host, const char *why)
{
	struct elastic *elastic = arg;

	owners_yield(&elastic->members, host->name, why);
}

void elastic_tell(const struct elastic *elastic, struct json *to)
{
	size_t first =
		elastic->change_count > CHANGES_TOLD ? elastic->change_count - CHANGES_TOLD : 0;
	struct json *members = json_array_new();

	for (size_t i = first; i < elastic->change_count; i++) {
		struct buf text = { 0 };
		struct error ignored;

		json_print(elastic->changes[i], 0, &text);
		json_add(members, NULL, json_parse(text.data, text.length, &ignored));
		buf_release(&text);
	}
	json_add(to, "members", members);
	members_add_lost(&elastic->members, to);
}

static void tell(void *arg, struct json *status)
{
	elastic_tell(arg, status);
}

const struct supervise_elastic *elastic_hooks(const struct elastic *elastic)
{
	return &elastic->hooks;
}

void elastic_launch(struct elastic *elastic, struct launch *launch)
{
	launch->supervise.elastic = &elastic->hooks;
	views_launch(&elastic->views, &elastic->train->load->job, launch);
	launch->orphans_s = elastic->train->flags->orphans_s;
}

bool elastic_remote(const struct elastic *elastic)
{
	for (size_t i = 0; i < elastic->members.count; i++)
		if (!elastic->members.entries[i].host.local)
			return true;
	return false;
}

uint32_t elastic_most(const struct elastic *elastic)
{
	size_t slots = members_slots(&elastic->members);

	return (uint32_t)(slots < elastic->members.most ? slots : elastic->members.most);
}

/* Sets train->hosts to those that train from now on. */
static void elastic_choose(struct elastic *elastic, size_t ranks)
{
	elastic->resized = 0;
	views_keep_hosts(&elastic->views, &elastic->train->hosts);
	members_choose(&elastic->members, ranks, &elastic->train->hosts);
}

/* Records the ranks that train from now on. */
static void elastic_begun(void *arg, bool alone)
{
	struct elastic *elastic = arg;
	struct train *train = elastic->train;
	double now = clock_now();
	uint64_t step = train->restore.step;
	struct change change = {
		.step = step,
		.hosts = &train->hosts,
		.why = elastic->why,
		.pause_s = elastic->stepped > 0 ? now - elastic->stepped : NAN,
		.repeated = elastic->totals.step > step ? elastic->totals.step - step : 0,
	};
	struct json *line;
	struct error err;

	if (elastic->views.only_saves) /* nobody trains */
		return;
	elastic->views.failures = 0;
	line = change_json(&change);
	if (metrics_write(train->metrics, line, &err) < 0)
		log_warn("%s", err.text);
	elastic->changes =
		xrealloc(elastic->changes, elastic->change_count + 1, sizeof(struct json *));
	elastic->changes[elastic->change_count++] = line;
	elastic->began = now;
	elastic->alone = alone;
	if (alone)
		log_warn("the script trains by itself, without checkpoints to go on from: the run "
			 "ends with the first lost host, in spite of --ranks");
}

static int check_job(const struct job *job, struct error *err)
{
	if (job_launches(job))
		return error_set(err, "--ranks needs checkpoints, and launched programs have their "
				      "own; leave it out");
	if (job->params.emulate)
		return error_set(err, "--ranks is for real hosts, not for an emulated network");
	return 0;
}

int elastic_open(struct train *train, struct error *err)
{
	struct elastic *elastic = xcalloc(1, sizeof(*elastic));
	struct members *members = &elastic->members;
	size_t ranks;

	*elastic = (struct elastic){
		.train = train,
		.members.files = &train->files,
		.hooks = { .pauses = elastic_pauses,
			   .begun = elastic_begun,
			   .tell = tell,
			   .lost = elastic_lose,
			   .owned = elastic_yield },
	};
	elastic->hooks.arg = elastic;
	members_take(members, &train->hosts);
	train->elastic = elastic;
	if (check_job(&train->load->job, err) < 0 ||
	    members_parse(members, train->flags->ranks, err) < 0)
		return -1;
	if (members_slots(members) < members->least)
		return error_set(err, "--ranks asks for at least %zu ranks, and the hosts have %zu",
				 members->least, members_slots(members));
	ranks = members_ranks(members, train->load, err);
	if (!ranks)
		return -1;
	elastic_choose(elastic, ranks);
	return 0;
}

static void tell_waiting(void *arg, struct json *status)
{
	const struct elastic *elastic = arg;

	json_add_text(status, "state", elastic->waits ? "waiting" : "starting");
	status_add_totals(status, &elastic->totals);
	json_add_count(status, "checkpoint_step", elastic->saved);
	elastic_tell(elastic, status);
}

static void stop_waiting(void *arg, double grace_s, bool now)
{
	(void)arg;
	(void)grace_s;
	(void)now;
	log_info("stop requested");
	stop_note(SIGTERM);
}

/* Serves control clients between two attempts. */
static void take_desk(struct elastic *elastic)
{
	const struct control_handlers desk = { .status = tell_waiting,
					       .stop = stop_waiting,
					       .arg = elastic };

	control_handlers(elastic->train->server, &desk);
	control_server_glance(elastic->train->server);
}

static void answer_for_a_moment(struct elastic *elastic)
{
	struct pollfd polls[CONTROL_SERVER_POLLS + 1];

	control_server_polls(elastic->train->server, polls);
	polls[CONTROL_SERVER_POLLS] = (struct pollfd){ .fd = stop_fd(), .events = POLLIN };
	if (poll(polls, CONTROL_SERVER_POLLS + 1, LOOK_MS) > 0)
		control_server_move(elastic->train->server, polls);
}

/* Hosts that their owners need are left out from the start. */
static void ask_owners(struct elastic *elastic)
{
	double deadline = clock_now() + PREPARE_S;

	if (elastic->why || !owners_ask(&elastic->members)) /* workers there will say so */
		return;
	take_desk(elastic);
	while (members_prepare(&elastic->members) && clock_now() < deadline && !stop_signal())
		answer_for_a_moment(elastic);
	owners_tell(&elastic->members);
}

/* Waits until enough hosts answer, and chooses them. Otherwise returns how the run ends. */
static enum supervise_end gather(struct elastic *elastic, struct error *err)
{
	const struct train *train = elastic->train;
	double patience_s = train_patience(train), deadline = clock_now() + patience_s;
	struct error why;
	char time[32];
	size_t ranks;
	bool owned;

	units_show_seconds(time, sizeof(time), patience_s);
	take_desk(elastic);
	for (;;) {
		if (stop_signal())
			return SUPERVISE_STOPPED;
		ranks = members_ranks(&elastic->members, train->load, &why);
		if (ranks)
			break;
		owned = owners_hold(&elastic->members, &why);
		if (owned) {
			elastic->advanced = clock_now(); /* however long it takes */
			deadline = elastic->advanced + patience_s;
		}
		if (clock_now() >= deadline) {
			error_set(err, "%s; no others answered for %s", why.text, time);
			return SUPERVISE_LOST;
		}
		if (!elastic->waits && owned)
			log_warn("%s; waiting until it is free", why.text);
		else if (!elastic->waits)
			log_warn("%s; waiting for hosts for %s", why.text, time);
		elastic->waits = true;
		answer_for_a_moment(elastic);
	}
	elastic->waits = false;
	elastic_choose(elastic, ranks);
	return SUPERVISE_DONE;
}

static void add_totals(struct elastic *elastic, const struct attempt *attempt)
{
	struct progress_totals now = attempt_totals(attempt), *all = &elastic->totals;

	if (now.here_s == 0)
		return;
	progress_totals_merge(all, &now);
	if (attempt->launched.supervise.stepped > 0)
		elastic->stepped = attempt->launched.supervise.stepped;
	if (all->step > elastic->furthest) {
		elastic->furthest = all->step;
		elastic->advanced = elastic->stepped;
	}
}

/* True if the run has made no progress for as long as the user's patience. */
static bool is_overdue(const struct elastic *elastic)
{
	return clock_now() >= elastic->advanced + train_patience(elastic->train);
}

/* Returns true if another attempt continues the training. */
static bool goes_on(struct elastic *elastic, struct attempt *attempt)
{
	const struct progress_totals *totals = &elastic->totals;
	const char *owner;

	if (attempt->end == SUPERVISE_ABORTED && elastic->change_count &&
	    attempt_totals(attempt).here_s == 0)
		attempt->end = SUPERVISE_STOPPED; /* before it went on: nothing is lost */
	if (stop_signal() || attempt->end == SUPERVISE_DONE || attempt->end == SUPERVISE_FAILED)
		return false;
	if (totals->steps && elastic->saved >= totals->steps) {
		attempt->end = SUPERVISE_DONE; /* lost after the last checkpoint */
		return false;
	}
	if (elastic->alone)
		return false;
	if (attempt->end != SUPERVISE_LOST)
		return true;
	if (is_overdue(elastic))
		return false;
	owner = owners_reason(&elastic->members, &elastic->train->hosts);
	if (!owner) { /* else it was told, and its workers were late to leave */
		log_warn("%s", attempt->err.text);
		log_warn_lines(buf_text(&attempt->launched.supervise.report));
	}
	buf_release(&attempt->launched.supervise.report);
	free(elastic->why);
	elastic->why = xstrdup(owner ? owner : attempt->err.text);
	return true;
}

/* Chooses the plan for the hosts that are there, and records them. Returns an exit status. */
static int prepare(struct elastic *elastic)
{
	struct train *train = elastic->train;
	struct error err;
	int status;

	if (elastic->why || elastic->views.only_saves)
		views_begin(&elastic->views, train, &elastic->totals, elastic->saved);
	if (elastic->why && !elastic->views.only_saves)
		log_info("going on with %zu rank%s from step %llu", hosts_slots(&train->hosts),
			 hosts_slots(&train->hosts) == 1 ? "" : "s",
			 (unsigned long long)train->restore.step);
	status = train_plan_renew(train);
	if (status == EXIT_DONE && train_record(train, &err) < 0) {
		log_error("%s", err.text);
		train_give_up(train, SUPERVISE_FAILED, &err);
		return EXIT_FAILED;
	}
	if (status == EXIT_DONE && elastic->why && train->plan.why)
		log_info("plan: %s", train->plan.why);
	return status;
}

static int finish(struct elastic *elastic, struct attempt *attempt, enum supervise_end end,
		  const struct error *why)
{
	struct train *train = elastic->train;
	struct summary summary = { .end = end,
				   .why = why,
				   .report = buf_text(&attempt->launched.supervise.report),
				   .totals = elastic->totals };

	train->saved_step = summary.checkpoint_step = elastic->saved;
	if (end == SUPERVISE_STOPPED)
		summary.totals.step = summary.checkpoint_step;
	return train_finish(train, &summary, &attempt->collect);
}

/* Returns an exit status: whether the view was launched at all. */
static int train_view(struct elastic *elastic, struct attempt *attempt)
{
	attempt_release(attempt);
	elastic->train->saved_step = elastic->saved;
	elastic->views.failures++; /* until it trains */
	if (attempt_run(attempt, elastic->train) < 0)
		return EXIT_FAILED;
	elastic->saved = attempt->collect.last_step;
	add_totals(elastic, attempt);
	return EXIT_DONE;
}

/* The run ends, and survivors have kept more steps than the newest checkpoint has: makes them write
 * another one. Returns an exit status. */
static int save_kept(struct elastic *elastic, struct attempt *attempt)
{
	struct hosts hosts;
	int status;

	if (!views_unsaved(&elastic->views, elastic->train, &elastic->totals, elastic->saved,
			   &hosts))
		return EXIT_DONE;
	log_info("saving the weights that %zu rank%s kept", hosts_slots(&hosts),
		 hosts_slots(&hosts) == 1 ? "" : "s");
	while (stop_take()) /* it would abort this */
		;
	views_keep_hosts(&elastic->views, &elastic->train->hosts);
	elastic->train->hosts = hosts;
	elastic->views.only_saves = true;
	status = prepare(elastic);
	return status == EXIT_DONE && elastic->views.inherited ? train_view(elastic, attempt)
							       : status;
}

/* Goes on with the workers of an orchestrator that has died, if they wait. */
static void take_over(struct elastic *elastic)
{
	struct train *train = elastic->train;
	struct hosts all = members_hosts(&elastic->members);

	elastic->totals.elapsed_s = train->restore.elapsed_s;
	elastic->totals.best = train->restore.best;
	if (orphans_begin(train, &elastic->views.survivors, &all))
		elastic->why = xstrdup("the orchestrator had died");
	views_keep_hosts(&elastic->views, &all);
}

int elastic_run(struct elastic *elastic)
{
	struct train *train = elastic->train;
	struct attempt attempt = { 0 };
	struct error err = { "hosts were lost during every measurement of the links" };
	enum supervise_end end;
	int status = EXIT_DONE;

	train_open(train);
	control_resize(train->server, elastic_resize, elastic);
	members_record(&elastic->members, &elastic->train->rundir);
	elastic->advanced = clock_now();
	elastic->furthest = elastic->saved = elastic->totals.step = train->restore.step;
	elastic->totals.last_loss = NAN;
	take_over(elastic);
	ask_owners(elastic);
	for (int failures = 0; (end = gather(elastic, &err)) == SUPERVISE_DONE;) {
		status = prepare(elastic);
		if (status == EXIT_LOST) {
			status = EXIT_DONE;
			if (++failures < 3 || !is_overdue(elastic))
				continue;
			end = SUPERVISE_LOST;
			break;
		}
		if (status != EXIT_DONE || (status = train_view(elastic, &attempt)) != EXIT_DONE)
			break;
		if (!goes_on(elastic, &attempt)) {
			end = attempt.end;
			err = attempt.err;
			break;
		}
	}
	if (status == EXIT_DONE && (end == SUPERVISE_LOST || end == SUPERVISE_STOPPED))
		status = save_kept(elastic, &attempt);
	if (stop_signal() && end == SUPERVISE_LOST && elastic->saved >= elastic->totals.step)
		end = SUPERVISE_STOPPED;
	if (status == EXIT_DONE)
		status = finish(elastic, &attempt, end, &err);
	views_tidy(&elastic->views, train);
	orphans_end(train);
	attempt_release(&attempt);
	return status;
}

void elastic_free(struct elastic *elastic)
{
	if (!elastic)
		return;
	views_keep_hosts(&elastic->views, &elastic->train->hosts);
	views_release(&elastic->views);
	members_release(&elastic->members);
	for (size_t i = 0; i < elastic->change_count; i++)
		json_free(elastic->changes[i]);
	free(elastic->changes);
	progress_totals_release(&elastic->totals);
	free(elastic->why);
	free(elastic);
}

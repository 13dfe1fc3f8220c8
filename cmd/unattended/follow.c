/* Follows an unattended run from the starting machine. */
#include "cmd/unattended/follow.h"

#include <math.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/train/elastic/elastic.h"
#include "cmd/train/state/train.h"
#include "cmd/train/summary.h"
#include "cmd/unattended/follower.h"
#include "cmd/unattended/record.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "lib/system/terminal.h"

#define LOOK_S	 0.05
#define RETRY_S	 2.0  /* interval of connections */
#define SILENT_S 20.0 /* after which a stop gives up, and an elastic run leaves its coordinator */

enum finding {
	FOUND_NOTHING, /* the host cannot be reached, or its files cannot be copied */
	FOUND_ABSENT,
	FOUND_LIVE,
	FOUND_ENDED /* and all its files are here */
};

static void pause_for(struct follower *follower, double seconds)
{
	double end = clock_now() + seconds;

	while (follower_tick(follower, 0, IGNORE_ERROR) == 0 && clock_now() < end)
		clock_sleep(LOOK_S);
}

/* Enforces an immediate stop. The next round then finds that the run has ended. */
static void kill_silent(struct follower *follower)
{
	SCOPED_FREE char *mark =
		xasprintf("DSTRAIN_RUN=%s", json_get_text(follower->record, "mark"));

	if (!json_get_bool(follower->stop, "now", false) || !follower_is_silent(follower) ||
	    clock_now() < fmax(follower->stop_time, follower->connected) + FOLLOWER_STALE_S)
		return;
	log_warn("killing the coordinator, which is not responding");
	host_kill(follower->visit.session.ssh, mark, "", SILENT_S, IGNORE_ERROR);
	follower->is_killed = true;
}

static enum finding pull_round(struct follower *follower)
{
	struct visit *visit = &follower->visit;
	const char *dir = follower->follow->rundir.path;
	int status = visit_pull(visit, &follower->why);
	bool gives_up = follower->stop || json_get_text(follower->record, "ranks");

	follower->was_live |= visit->is_live && !follower->from_copy;
	follower->has_ended |= visit->mirror.is_final && !follower->from_copy;
	if (follower->is_connected && visit->is_live)
		kill_silent(follower);
	if (status < 0 && follower->has_ended)
		error_prefix(&follower->why, "the run has ended, but cannot be collected");
	if (status < 0 || follower_is_gone(follower))
		return FOUND_NOTHING;
	ending_relay_log(follower->follow, follower->record, &follower->logged);
	follower->newest_step = visit->mirror.newest_step;
	if (!follower->from_copy)
		follower->lacks_outputs = visit->mirror.lacks_outputs;
	if (status == 0 && (!visit->is_live ||
			    (visit->mirror.keeps_newer && gives_up && visit->idle_s > SILENT_S)))
		return FOUND_ENDED;
	collect_prune(dir, follower->newest_step,
		      json_get_count(follower->record, "keep", SIZE_MAX));
	follower->was_live |= visit->is_live;
	if (follower->from_copy)
		return FOUND_LIVE;
	if (follower->reported.text[0])
		log_info("following the run on '%s' again", visit->session.host->name);
	follower->reported.text[0] = '\0';
	follower->reached = clock_now();
	if (follower->follow->mode == FOLLOW_COLLECTED
		    ? follower->status || follower_is_silent(follower)
		    : follower->status && !json_has_text(follower->status, "state", "starting"))
		follower_detach(follower);
	return FOUND_LIVE;
}

static enum finding connect_host(struct follower *follower, const char *name)
{
	struct visit *visit = &follower->visit;
	struct error *why = &follower->why;
	const char *line;

	if (visit_begin(visit, &follower->hosts, name, why) < 0)
		return FOUND_NOTHING;
	line = visit_find(visit, json_get_text(follower->record, "id"), why);
	if (!line)
		return FOUND_ABSENT;
	follower->was_found = true;
	if (visit_start(visit, line, follower->follow->rundir.path, why) < 0)
		return FOUND_NOTHING;
	mirror_select(&visit->mirror, MIRROR_RESULTS | MIRROR_CHECKPOINTS);
	visit->mirror.stream.waits = follower_tick;
	visit->mirror.stream.arg = follower;
	return FOUND_LIVE;
}

/* No command could find a run without a directory. If the path still has this run's record, another
 * process has taken over. */
static void stop_abandoned(struct follower *follower)
{
	SCOPED_JSON struct json *there =
		run_file_json(follower->follow->rundir.path, RUNDIR_UNATTENDED);

	if (json_has_text(there, "id", json_get_text(follower->record, "id")))
		return;
	follower_stop(follower, NAN, false);
	while (follower->watch.process.ops && clock_now() < follower->stop_time + SILENT_S) {
		follower_exchange(follower);
		clock_sleep(LOOK_S);
	}
}

/* Stays with the coordinator while the run is live, but takes only one round from the copy. */
static enum finding visit_host(struct follower *follower, const char *role)
{
	const char *name = json_get_text(follower->record, role);
	enum finding found;

	if (!name)
		return FOUND_ABSENT;
	follower->from_copy = strcmp(role, "copy") == 0;
	heartbeat_away(follower->heartbeat);
	found = connect_host(follower, name);
	heartbeat_back(follower->heartbeat);
	follower->connected = clock_now();
	follower->is_connected = found == FOUND_LIVE && !follower->from_copy;
	for (double began = clock_now(); found == FOUND_LIVE; began = clock_now()) {
		found = follower->is_connected && follower_attach(follower) < 0
				? FOUND_NOTHING
				: pull_round(follower);
		if (found != FOUND_LIVE || follower->from_copy ||
		    follower->follow->mode == FOLLOW_CHANGED)
			break;
		pause_for(follower, follower->status && !follower->stop
					    ? mirror_pause(clock_now() - began)
					    : FOLLOWER_STATUS_S / 2);
	}
	pause_for(follower, 0);
	if (follower_is_gone(follower))
		stop_abandoned(follower);
	follower->is_connected = false;
	child_release(&follower->watch);
	visit_end(&follower->visit);
	return found;
}

static bool is_other_reachable(void *arg, const char *name)
{
	const struct follower *follower = arg;
	SCOPED(visit_end) struct visit visit = { 0 };

	return !json_has_text(follower->record, "coordinator", name) &&
	       visit_begin(&visit, &follower->hosts, name, IGNORE_ERROR) == 0;
}

/* A coordinator that is out of reach may be training with most of the hosts. */
static bool may_replace(struct follower *follower)
{
	long margin;

	if (run_file_exists(follower->follow->rundir.path, RUNDIR_RESULT) ||
	    (follower->follow->mode == FOLLOW_CHANGED && follower->flags->job.hosts))
		return true;
	heartbeat_away(follower->heartbeat);
	margin = record_margin(follower->record, is_other_reachable, follower);
	heartbeat_back(follower->heartbeat);
	return margin >= 0;
}

/* The copy may be older, so the coordinator gets another try before the copy counts as final. */
static enum finding visit_both(struct follower *follower)
{
	enum finding first = visit_host(follower, "coordinator"), second;
	struct error why = follower->why;

	if (first == FOUND_ENDED && follower->lacks_outputs)
		visit_host(follower, "copy");
	if (first >= FOUND_LIVE || follower->leaves)
		return first;
	second = visit_host(follower, "copy");
	if (first == FOUND_NOTHING)
		follower->why = why;
	if (second != FOUND_ENDED)
		return second == FOUND_ABSENT ? first : second;
	first = first == FOUND_NOTHING ? visit_host(follower, "coordinator") : first;
	if (first == FOUND_NOTHING && !may_replace(follower))
		return first;
	follower->from_copy = first < FOUND_LIVE;
	return follower->from_copy ? second : first;
}

static enum finding follow_hosts(struct follower *follower)
{
	const struct follow *follow = follower->follow;

	for (;;) {
		enum finding found = visit_both(follower);
		bool is_known = follow->mode == FOLLOW_STARTED || follower->was_live;

		follower_take_signals(follower);
		if (follower_is_gone(follower))
			return FOUND_NOTHING;
		if (found == FOUND_ABSENT || found == FOUND_ENDED || follower->leaves ||
		    !is_known || follow->mode == FOLLOW_CHANGED ||
		    (follower->stop &&
		     clock_now() > fmax(follower->stop_time, follower->reached) + SILENT_S))
			return found;
		if (strcmp(follower->why.text, follower->reported.text) != 0)
			log_warn("cannot follow the run, will try again: %s", follower->why.text);
		follower->reported = follower->why;
		follower_detach(follower);
		pause_for(follower, RETRY_S);
		if (follower_is_gone(follower))
			continue; /* one more try to stop the run, with its own hosts */
		hosts_release(&follower->hosts);
		follower->hosts = visit_hosts(follow->rundir.path);
	}
}

/* A resize may add hosts, which must be cleaned up too. */
static enum finding follow_recruiting(struct follower *follower)
{
	const char *dir = follower->follow->rundir.path;
	enum finding found = follow_hosts(follower);
	SCOPED_JSON struct json *record = run_file_json(dir, RUNDIR_UNATTENDED);

	control_resize(follower->follow->server, NULL, NULL);
	recruiter_release(&follower->recruiter);
	json_copy_member(follower->record, record, "hosts");
	hosts_release(&follower->hosts);
	follower->hosts = visit_hosts(dir);
	return found;
}

/* Explains why this process ends although the run may not have. Returns the exit status. */
static int follow_leave(struct follower *follower, enum finding found)
{
	struct follow *follow = follower->follow;
	const char *dir = follow->rundir.path;

	if (follower_is_gone(follower)) {
		log_error("%s; to recover the run from its hosts: dstrain resume --from %s %s",
			  follower->gone.text,
			  shell_quote(json_get_text(follower->record, "coordinator")).text,
			  json_get_text(follower->record, "id"));
		if (follower->stop)
			notify_failure(follower->on_end, &follower->alerts, "failed",
				       follower->gone.text);
		return EXIT_FAILED;
	}
	if (follower->leaves) {
		log_info("the run continues on its hosts; to follow it: dstrain attach %s",
			 shell_path(dir).text);
		return 128 + follower->signal;
	}
	if (found == FOUND_LIVE && follow->mode == FOLLOW_CHANGED)
		return output_misuse(
			"the run is still training on its hosts; to change it, stop it first: "
			"dstrain stop %s",
			shell_path(dir).text);
	if (follower->has_ended)
		return output_failure(EXIT_LOST, &follower->why);
	log_error("%s; the run may still be training on its hosts; try again later or, if they are "
		  "gone, continue on others: dstrain resume %s --hosts HOSTS",
		  follower->why.text, shell_path(dir).text);
	return EXIT_LOST;
}

static int follow_open(struct follower *follower, struct error *err)
{
	static const size_t no_workers = 0;
	const struct train_flags *flags = follower->flags;
	struct alerts *alerts = &follower->alerts;
	struct follow *follow = follower->follow;
	const char *dir = follow->rundir.path;
	SCOPED_FREE char *log = path_join(dir, RUNDIR_LOG),
			 *theirs = path_join(dir, RUNDIR_COORDINATOR_LOG);

	follower->record = ending_read_record(dir, err);
	if (!follower->record || mirror_commit(dir, err) < 0)
		return -1;
	follower->recruiter.record = follower->record;
	file_size(&follower->logged, theirs, err);
	terminal_unblock();
	runs_enter(dir, NULL, err);
	follower->hosts = visit_hosts(dir);
	follower->on_end = ending_command(flags->notify, follower->record, "notify");
	alerts->command = ending_command(flags->alert, follower->record, "alert");
	alerts->after_s = flags->alert_s > 0 ? flags->alert_s
					     : json_get_real(follower->record, "alert_after_s", 0);
	alerts->name = json_get_text_or(json_get(follower->record, "result"), "name",
					json_get_text(follower->record, "name"));
	alerts->run_dir = dir;
	if (!follow->server && (follow->server = control_server_open(dir, log, err)))
		notify_watch(alerts, follower->on_end);
	alerts->server = follow->server;
	follower->status_time = clock_wall();
	control_handlers(follow->server,
			 &(struct control_handlers){ follower_status, follower_stop, follower });
	control_resize(follow->server, recruiter_resize, &follower->recruiter);
	live_view_open(&follower->view, &follower->flags->common, !follower->flags->detach);
	follower->heartbeat = heartbeat_new(NULL, &no_workers, follow->server, err);
	return follower->heartbeat ? 0 : -1;
}

static int follow_finish(struct follower *follower, enum finding found, const struct train *train)
{
	struct follow *follow = follower->follow;
	struct ending ending = { .follow = follow,
				 .flags = follower->flags,
				 .train = train,
				 .alerts = &follower->alerts,
				 .hosts = &follower->hosts,
				 .record = follower->record,
				 .newest_step = follower->newest_step,
				 .result = TAKE(follower->result),
				 .is_absent = found == FOUND_ABSENT,
				 .from_copy = follower->from_copy,
				 .lacks_outputs = follower->lacks_outputs,
				 .was_live = follower->was_live || follow->mode == FOLLOW_STARTED,
				 .is_killed = follower->is_killed,
				 .signal = follower->signal };

	progress_hide();
	heartbeat_away(follower->heartbeat);
	ending_collect(&ending);
	heartbeat_back(follower->heartbeat);
	heartbeat_free(TAKE(follower->heartbeat));
	/* A short run may finish before any status has shown that it trains. */
	if (follow->mode == FOLLOW_STARTED && summary_is_done(ending.result))
		follower_detach(follower);
	ending.is_stopped = follower->stop || stop_signal();
	return ending_report(&ending);
}

int follow_run(struct follow *follow, const struct train_flags *flags, const struct train *train)
{
	struct follower follower = { .follow = follow,
				     .flags = flags,
				     .reached = clock_now(),
				     .recruiter = { &follow->rundir, .train = train } };
	enum finding found;
	struct error err;
	int status = EXIT_FAILED;

	follow->again = false;
	if (follow_open(&follower, &err) < 0) {
		log_error("%s", err.text);
	} else if ((found = follow_recruiting(&follower)) == FOUND_ABSENT || found == FOUND_ENDED) {
		status = follow_finish(&follower, found, train);
	} else if (!follower.was_found && !follower.signal && follow->mode == FOLLOW_CHANGED &&
		   flags->job.hosts && !follower_is_gone(&follower)) {
		log_warn("%s; continuing from the files on this machine", follower.why.text);
		follow->again = ending_close_record(follow->rundir.path, follower.record);
	} else {
		progress_hide();
		status = follow_leave(&follower, found);
	}
	log_before_line(NULL);
	heartbeat_free(follower.heartbeat);
	control_resize(follow->server, NULL, NULL);
	hosts_release(&follower.hosts);
	json_free(follower.record);
	json_free(follower.status);
	json_free(follower.result);
	json_free(follower.stop);
	return status;
}

int follow_train(struct follow *follow, struct train *train, int status)
{
	if (follow->again && !train->is_handed_over && !train->result) /* for --notify */
		train->result = run_file_json(train->rundir.path, RUNDIR_RESULT);
	follow->again = false;
	if (!train->is_handed_over)
		return status;
	elastic_free(TAKE(train->elastic)); /* it would prepare spare hosts */
	train->pool = NULL;
	follow->rundir = train->rundir;
	follow->server = TAKE(train->server);
	follow->mode = FOLLOW_STARTED;
	train->rundir = (struct rundir){ 0 };
	return follow_run(follow, train->flags, train);
}

void follow_release(struct follow *follow)
{
	control_server_close(TAKE(follow->server), NULL);
	rundir_release(&follow->rundir);
}

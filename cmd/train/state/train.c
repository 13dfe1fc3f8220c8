/* The state of a run: its hosts, its checkpoint, its control server and its result. */
#include "cmd/train/state/train.h"

#include <math.h>
#include <poll.h>
#include <stdlib.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "lib/base/scoped.h"
#include "lib/metrics/metrics.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/result.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/system/backlog.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "lib/system/terminal.h"
#include "runtime/job/conflicts.h"
#include "runtime/job/job_privacy.h"

#define LINK_S	20.0  /* longest wait for a host whose link is down: longer than TCP's own pauses */
#define HOSTS_S 600.0 /* the same for enough hosts, with --ranks */

#define BACKLOG_S 600.0 /* longest wait of an ended run for the disk to take its last files */

enum { WAIT_MS = 100 };

struct network_env train_network(const struct train *train)
{
	return (struct network_env){ &train->load->job, &train->hosts, &train->subset.names,
				     train->files.routes };
}

struct opt_texts train_rank_hosts(const struct train *train)
{
	struct network_env env = train_network(train);

	return network_rank_hosts(&env);
}

bool train_is_remote(const struct train *train)
{
	const struct train_pool *pool = train->pool;

	if (!pool)
		return hosts_remote(&train->hosts);
	for (size_t i = 0; i < pool->members.count; i++)
		if (!pool->members.entries[i].host.local)
			return true;
	return hosts_remote(&pool->former);
}

bool train_is_amended(const struct train *train)
{
	return train->command.amended ||
	       (train->load->recorded && train->flags->common.operand_count > 1);
}

/* A store takes whole files that any host may see. Only jobs that could be elastic can do without
 * the ranks' own state. Stores skip checkpoints, so they do not suit a run that keeps many. */
bool train_uses_stores(const struct train *train)
{
	const struct job *job = &train->load->job;

	if (job->params.checkpoint_keep > STORES_MOST_KEPT)
		return false;
	return (train_is_remote(train) || train->stores.sessions) &&
	       roles[train->role].uses_stores && !job_has_program(job) &&
	       !(job_features(job) & (FEATURES_PARALLEL | FEATURE(ON_HOSTS) | FEATURE(PRIVATE))) &&
	       job_privacy(job) == JOB_NO_NOISE && job_allows(job, FEATURE(ELASTIC));
}

static void describe_stores(struct train *train)
{
	struct stores *stores = &train->stores;

	stores->env.run_dir = train->rundir.path;
	stores->env.files = &train->files;
	stores->env.width = train->flags->fanout;
	stores->env.grace_s = train->flags->grace_s;
	stores->env.alerts = &train->alerts;
	stores->env.resumes |= train->load->recorded;
	stores->keep = train->load->job.params.checkpoint_keep;
	stores->has_residuals = job_compresses(&train->load->job);
}

void train_find_checkpoint(struct train *train, struct error *why)
{
	if (!train->stores.backup)
		describe_stores(train);
	train->restore_dir = stores_find(&train->stores, &train->restore, why);
	if (train->restore.is_partial)
		log_warn("the ranks' own files of the checkpoint are unavailable, so losses will "
			 "differ; per-rank state is reset, as after a change of ranks");
}

void train_continue(struct train *train)
{
	if (train->saved_step == train->restore.step)
		return;
	manifest_release(&train->restore);
	free(train->restore_dir);
	train_find_checkpoint(train, IGNORE_ERROR);
}

double train_link_patience(const struct train *train)
{
	if (train->flags->patience_s > 0)
		return train->flags->patience_s;
	return fmin(LINK_S, train->load->job.params.timeout_s / 3);
}

double train_patience(const struct train *train)
{
	return train->flags->job.ranks && train->flags->patience_s == 0
		       ? HOSTS_S
		       : train_link_patience(train);
}

int train_exit_status(enum supervise_end end)
{
	switch (end) {
	case SUPERVISE_DONE: return EXIT_DONE;
	case SUPERVISE_STOPPED:
	case SUPERVISE_ABORTED: return 128 + stop_signal();
	case SUPERVISE_LOST: return EXIT_LOST;
	case SUPERVISE_FAILED: break;
	}
	return EXIT_FAILED;
}

/* Failing to watch a run does not end it. */
void train_open(struct train *train)
{
	SCOPED_FREE char *log = NULL;
	bool is_watched = train->server;
	struct error err;

	if (train->started > 0)
		return;
	terminal_unblock();
	describe_stores(train);
	train->started = clock_wall();
	log = rundir_file(&train->rundir, RUNDIR_LOG);
	run_file_remove(train->rundir.path, RUNDIR_RESULT);
	if (roles[train->role].records && runs_enter(train->rundir.path, NULL, &err) < 0)
		log_warn("`dstrain ps` will not show this run: %s", err.text);
	if (!train->server) /* an unattended run has one already */
		train->server = control_server_open(train->rundir.path, log, &err);
	if (!train->server)
		log_warn("`dstrain attach` and `dstrain stop` will not work for this run: %s",
			 err.text);
	train->alerts = (struct alerts){ .command = train->flags->alert,
					 .after_s = train->flags->alert_s,
					 .name = train->load->job.params.name,
					 .run_dir = train->rundir.path,
					 .server = train->server };
	if (!is_watched && train->server)
		notify_watch(&train->alerts, train->flags->notify);
	if (roles[train->role].reports)
		log_info("run directory %s", train->rundir.path);
}

void train_serve(struct train *train)
{
	struct pollfd polls[CONTROL_SERVER_POLLS + 1];

	backlog_retry(IGNORE_ERROR);
	control_server_polls(train->server, polls);
	polls[CONTROL_SERVER_POLLS] = (struct pollfd){ .fd = stop_fd(), .events = POLLIN };
	if (poll(polls, CONTROL_SERVER_POLLS + 1, WAIT_MS) > 0)
		control_server_move(train->server, polls);
}

void train_store_result(const struct train *train, const struct json *result)
{
	SCOPED_JSON struct json *stored = result_abridged(result);
	struct error err;

	if (rundir_check(&train->rundir, &err) == 0 &&
	    run_file_write_json(train->rundir.path, RUNDIR_RESULT, stored, &err) < 0)
		log_warn("%s", err.text);
}

static void await_backlog(struct train *train)
{
	double began = clock_now();
	struct error why;

	for (bool logged = false; backlog_retry(&why); logged = true) {
		if (stop_signal() || clock_now() > began + BACKLOG_S ||
		    rundir_check(&train->rundir, &why) < 0)
			break;
		if (!logged)
			log_warn("waiting up to %.0f minutes to write the run's last files; free "
				 "some disk space, or press Ctrl-C to discard them",
				 BACKLOG_S / 60);
		alert_pause(&train->alerts, ALERT_WAIT, clock_now() - began, why.text);
		train_serve(train);
	}
	backlog_end();
}

/* Sends the result to attached clients, and records it for later ones. */
void train_close(struct train *train, struct json *result)
{
	train_store_result(train, result);
	await_backlog(train);
	if (!run_file_exists(train->rundir.path, RUNDIR_RESULT)) /* another disk may have space */
		runs_enter(train->rundir.path, result, IGNORE_ERROR);
	metrics_close(TAKE(train->metrics), result);
	control_server_close(TAKE(train->server), result);
	train->result = result;
}

int train_give_up(struct train *train, int status, const struct error *why)
{
	train->reason = *why;
	return output_failure(status, why);
}

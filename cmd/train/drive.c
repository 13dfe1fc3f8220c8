/* Carries out the decisions of the driver (lib/elastic/driver.h), for fixed and elastic runs. */
#include "cmd/train/drive.h"

#include <math.h>
#include <stdio.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/variables.h"
#include "cmd/train/attempt/attempt.h"
#include "cmd/train/attempt/command.h"
#include "cmd/train/attempt/train_outputs.h"
#include "cmd/train/elastic/changes.h"
#include "cmd/train/elastic/elastic.h"
#include "cmd/train/elastic/terms.h"
#include "cmd/train/inputs/train_census.h"
#include "cmd/train/inputs/train_inputs.h"
#include "cmd/train/inputs/train_snapshot.h"
#include "cmd/train/inputs/train_unsent.h"
#include "cmd/train/plan/replans.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "cmd/train/state/train_files.h"
#include "cmd/train/summary.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/elastic/driver.h"
#include "lib/elastic/owners.h"
#include "lib/orchestrator/status.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/outputs/outputs.h"
#include "lib/provision/upload/upload_sources.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/safe_copy.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

struct drive {
	struct train *train;
	struct driver driver;
	struct driver_facts facts;
	struct attempt attempt;	       /* the latest */
	struct host_sessions sessions; /* from provisioning until the workers start */
	struct error shortage;	       /* why too few ranks can train */
	double waiting;		       /* start of the current wait; 0: none */
	int status; /* of a failure before an attempt, which is logged; else EXIT_DONE */
};

static void drive_status(void *arg, struct json *status)
{
	const struct drive *drive = arg;
	const struct train *train = drive->train;

	if (drive->driver.ended)
		json_add_text(status, "state", "stopping");
	else
		json_add_text(status, "state", drive->waiting > 0 ? "waiting" : "starting");
	status_add_totals(status, &train->totals);
	json_add_count(status, "checkpoint_step", train->saved_step);
	if (train->elastic)
		elastic_add_status(train->elastic, status);
}

/* Replaces the handlers of an attempt, whose state has gone with it. */
static void drive_listen(struct drive *drive)
{
	const struct control_handlers handlers = { drive_status, control_note_stop, drive };

	control_handlers(drive->train->server, &handlers);
}

static void drive_observe(struct drive *drive)
{
	struct train *train = drive->train;

	drive_listen(drive);
	drive->facts = (struct driver_facts){ .now = clock_now(),
					      .stop = stop_signal(),
					      .ranks = hosts_slots(&train->hosts),
					      .saved = train->saved_step };
	if (train->elastic)
		elastic_observe(train->elastic, &drive->facts, &drive->shortage);
	if (!roles[train->role].reuses_workers)
		drive->facts.kept_next = false;
}

static void drive_wait(struct drive *drive)
{
	const struct driver *driver = &drive->driver;

	if (drive->waiting == 0 && drive->facts.ranks > 0)
		log_warn("the hosts with the newest weights are unreachable; waiting up to %s for "
			 "them",
			 units_show_seconds(driver->link_s).text);
	else if (drive->waiting == 0 && drive->facts.owned)
		log_warn("%s; waiting until the host is free", drive->shortage.text);
	else if (drive->waiting == 0)
		log_warn("%s; waiting up to %s for more hosts", drive->shortage.text,
			 units_show_seconds(driver->patience_s).text);
	if (drive->waiting == 0)
		drive->waiting = drive->facts.now;
	alert_pause(&drive->train->alerts, ALERT_WAIT, drive->facts.now - drive->waiting,
		    drive->facts.ranks ? "the hosts with the newest weights are unreachable"
				       : drive->shortage.text);
	train_serve(drive->train);
}

static void drive_report(struct drive *drive)
{
	struct train *train = drive->train;
	struct attempt *attempt = &drive->attempt;
	struct progress_totals totals = attempt_totals(attempt);
	struct driver_attempt report = { .now = clock_now(),
					 .stop = stop_signal(),
					 .began = totals.here_s > 0,
					 .alone = totals.here_s > 0 && totals.parameters == 0,
					 .step = totals.step,
					 .saved = attempt->collect.last_step,
					 .stepped = attempt->launched.supervise.stepped };
	const struct planner *planner = train->plan.planner;
	const char *why;

	drive_listen(drive);
	/* An elastic run reports each host, and the starting machine reports an adopted run. */
	if (attempt->end == SUPERVISE_LOST && !train->elastic && roles[train->role].reports)
		alert_raise(&train->alerts, ALERT_LOST, attempt->err.text);
	train->saved_step = report.saved;
	command_conclude(train, &attempt->launched.supervise, attempt->end == SUPERVISE_STOPPED);
	if (totals.command && report.began) /* `totals` includes the earlier starts */
		train->totals.traffic = (struct traffic){ 0 };
	progress_totals_merge(&train->totals, &totals);
	report.steps = train->totals.steps;
	why = planner->conclude ? planner->conclude(train, attempt) : NULL;
	if (train->hooks.ended)
		train->hooks.ended(train->hooks.arg, attempt);
	report.end = attempt->end;
	report.again = why;
	report.paused = train->pool && train->pool->pausing;
	driver_report(&drive->driver, &report);
	if (why)
		buf_release(&attempt->launched.supervise.report);
	if (!drive->driver.ended && train->elastic)
		elastic_retry(train->elastic, attempt, why);
	else if (drive->driver.crashes > drive->driver.max_restarts && drive->driver.max_restarts)
		log_warn("giving up after %zu restart%s; to allow more, set model.max_restarts",
			 drive->driver.max_restarts, drive->driver.max_restarts == 1 ? "" : "s");
}

/* Ends the attempt before its workers start, unless `status` is EXIT_DONE. The failure is logged
 * already. Returns true if the attempt continues. */
static bool drive_check(struct drive *drive, int status)
{
	if (status == EXIT_LOST && drive->train->elastic) {
		error_set(&drive->attempt.err,
			  "cannot measure the network: a host was lost during every attempt");
		driver_report(&drive->driver, &(struct driver_attempt){ .end = SUPERVISE_LOST,
									.now = clock_now(),
									.stop = stop_signal() });
	} else if (status != EXIT_DONE) {
		drive->status = status;
		driver_abandon(&drive->driver, drive->train->gave_up);
	}
	return status == EXIT_DONE;
}

static bool drive_fail(struct drive *drive, const struct error *why)
{
	return drive_check(drive, train_give_up(drive->train, EXIT_FAILED, why));
}

/* Describes the attempt by the run's current hosts, recipe and plan. */
static struct attempt *renew_attempt(struct drive *drive)
{
	struct train *train = drive->train;
	struct attempt *attempt = &drive->attempt;

	attempt_release(attempt);
	attempt_prepare(attempt, train);
	attempt->launched.sessions = &drive->sessions;
	if (train->elastic)
		elastic_launch(train->elastic, &attempt->launched);
	if (train->hooks.launch)
		train->hooks.launch(train->hooks.arg, attempt);
	return attempt;
}

static int renew_census(struct train *train)
{
	struct inputs_env env = train_files_env(train);
	struct error err;
	int status = train_census_renew(&train->census, &train->restore.best, &env,
					train->elastic ? &train->pool->hooks : NULL, &err);

	return status == EXIT_FAILED ? train_give_up(train, status, &err) : status;
}

/* Chooses the hosts of the attempt, and the state from which they start. */
static bool choose_hosts(struct drive *drive)
{
	struct train *train = drive->train;
	struct error err;

	if (train->elastic)
		elastic_prepare(train->elastic, drive->driver.inherits);
	if (!drive_check(drive, renew_census(train)))
		return false;
	if (train->elastic)
		return train_plan_renew(train, &err) == 0 || drive_fail(drive, &err);
	if (!train->plan.restored)
		train_continue(train);
	if (drive->driver.attempts)
		changes_log(hosts_slots(&train->hosts), train->restore.step);
	return true;
}

static bool provision(struct drive *drive)
{
	struct train *train = drive->train;
	struct inputs_env env = train_files_env(train);
	struct error err;

	if (!hosts_remote(&train->hosts))
		return true;
	if (roles[train->role].records && train_snapshot_record(&train->snapshot, &env, &err) < 0)
		return drive_fail(drive, &err);
	if (attempt_provision(renew_attempt(drive)) == 0)
		return true;
	if (train_record(train, &err) < 0)
		log_warn("%s", err.text);
	drive_report(drive);
	return false;
}

static bool acquire_network(struct drive *drive)
{
	struct train *train = drive->train;
	struct acquire_env env = train_plan_env(train);
	SCOPED_BUF struct buf report = { 0 };
	struct error err = { "" };
	enum supervise_end end;

	env.sessions = &drive->sessions;
	env.report = &report;
	end = network_acquire(&train->plan, &env, &err);
	if (end == SUPERVISE_LOST && train->elastic) {
		log_warn("%s", err.text);
	} else if (end != SUPERVISE_DONE) {
		train->gave_up = end;
		train_give_up(train, train_exit_status(end), &err);
		fputs(buf_text(&report), stderr);
	}
	return drive_check(drive, train_exit_status(end));
}

static bool make_plan(struct drive *drive)
{
	struct train *train = drive->train;
	struct error err;

	if (drive_check(drive, train_plan_make(train)))
		return replans_rewind(train, &err) == 0 || drive_fail(drive, &err);
	provision_remove_archive(&drive->sessions, provision_archive(&train->files),
				 train->flags->fanout);
	return false;
}

static void run_workers(struct drive *drive)
{
	struct attempt *attempt = renew_attempt(drive);

	if (attempt_run(attempt) < 0) {
		drive_fail(drive, &attempt->err);
	} else if (attempt->launched.handover.is_done) {
		drive->train->is_handed_over = true;
		driver_abandon(&drive->driver, SUPERVISE_DONE);
	} else {
		drive_report(drive);
	}
}

/* The stages of an attempt. A stage that fails has reported that to the driver. */
static void drive_attempt(struct drive *drive)
{
	if (!choose_hosts(drive))
		return;
	if (!provision(drive)) /* connects over SSH, and uploads the binary */
		return;
	if (!acquire_network(drive)) /* from a file, the cache or a probe */
		return;
	if (!make_plan(drive)) /* the groups, their order and their algorithm */
		return;
	run_workers(drive); /* uploads the data along the links, and trains */
}

static void drive_train(struct drive *drive)
{
	struct train *train = drive->train;

	drive->waiting = 0;
	upload_sources_defer(train->files.sources, true);
	if (roles[train->role].receives_plan && !train->elastic && !drive->driver.attempts)
		run_workers(drive);
	else
		drive_attempt(drive);
	upload_sources_defer(train->files.sources, false);
	host_sessions_release(&drive->sessions);
}

static size_t count_emulated(const struct train *train)
{
	SCOPED(opt_texts_release) struct opt_texts ranks = train_rank_hosts(train), hosts = { 0 };

	free(network_group(&hosts, &ranks));
	return train->load->job.params.emulate ? hosts.count : 0;
}

/* Result of the run as JSON; caller frees. */
static struct json *train_result(const struct train *train, struct summary *summary)
{
	struct json *json, *decisions = train_plan_decisions(train, false);

	summary->name = train->load->job.params.name;
	summary->rundir = train->rundir.path;
	summary->hosts = train->hosts.count;
	summary->emulated_hosts = count_emulated(train);
	summary->world = hosts_slots(&train->hosts);
	summary->plan = train_plan_chosen(train);
	summary->strategy = train_plan_prediction(train) ? NULL : train->load->job.sync.entry->name;
	summary->started = train->started;
	summary->patience = train->load->job.params.patience;
	summary->exit_status = train_exit_status(summary->end);
	json = summary_json(summary);
	train_files_add_result(train, json);
	if (train->outputs)
		outputs_add_result(train->outputs, json);
	safe_copy_add(json, train->rundir.path);
	if (train->command.skipped || job_continues(&train->load->job))
		json_add_count(json, "skipped_samples", train->command.skipped);
	if (train->command.amended)
		json_add_bool(json, "amended", true);
	if (decisions)
		json_add(json, "decisions", decisions);
	if (train->elastic)
		elastic_add_status(train->elastic, json);
	return json;
}

/* Prints and records the end of the run. Returns the exit status. */
static int train_finish(struct train *train, struct summary *summary, struct collect *collect)
{
	struct inputs_env env = train_files_env(train);
	struct json *result;

	if (rundir_check(&train->rundir, &train->gone) < 0) {
		summary->end = SUPERVISE_FAILED;
		summary->why = &train->gone;
		summary->checkpoint_step = 0;
	}
	collect_abandon(collect); /* it may have filled the disk */
	result = train_result(train, summary);
	progress_hide();
	if (train->flags->common.json)
		output_json(result);
	else if (summary->end == SUPERVISE_DONE && !train->flags->common.quiet)
		summary_print(result, !progress_has_rows());
	if (roles[train->role].reports)
		summary_log(result);
	if (summary->end == SUPERVISE_DONE)
		train_advice_end(&train->advice, &summary->totals);
	if (summary->end == SUPERVISE_FAILED)
		variables_advise(train->load, &train->hosts);
	train_inputs_warn(&train->history, &env,
			  summary->end == SUPERVISE_FAILED || summary->end == SUPERVISE_LOST);
	train_close(train, result);
	return summary->exit_status;
}

/* A run is done only when its last checkpoint is on this machine. */
static void fetch_checkpoint(struct train *train, struct summary *summary, double deadline)
{
	enum backup_end end = summary->end == SUPERVISE_DONE ? BACKUP_REMOVE : BACKUP_KEEP;

	if (train->stores.step > train->saved_step)
		summary->checkpoint_step = train->saved_step = train->stores.step;
	if (stores_finish(&train->stores, end, deadline, train->server, &train->reason) == 0)
		return;
	if (end == BACKUP_KEEP || stop_signal())
		log_warn("%s", train->reason.text);
	if (end == BACKUP_REMOVE) {
		summary->end = stop_signal() ? SUPERVISE_STOPPED : SUPERVISE_FAILED;
		summary->why = &train->reason;
	}
}

/* Records the end of the run, and prints it unless it is logged already. */
static int drive_finish(struct drive *drive)
{
	struct train *train = drive->train;
	struct attempt *attempt = &drive->attempt;
	const struct driver *driver = &drive->driver;
	struct summary summary = { .end = driver->end,
				   .why = &attempt->err,
				   .report = buf_text(&attempt->launched.supervise.report),
				   .diverged = attempt->launched.supervise.nonfinite,
				   .checkpoint_step = train->saved_step,
				   .totals = train->totals };
	struct error missed, explained;

	if (drive->status != EXIT_DONE) {
		summary.why = &train->reason;
		train_close(train, train_result(train, &summary));
		return drive->status;
	}
	if (driver->attempts == 1 && attempt->launched.hosts)
		summary.totals = attempt_totals(attempt);
	if (driver->timed_out)
		error_set(&attempt->err, "%s; no other host became available within %s",
			  drive->shortage.text, units_show_seconds(driver->patience_s).text);
	if (driver->timed_out && train->pool)
		members_explain(&train->pool->members, &attempt->err);
	fetch_checkpoint(train, &summary, attempt->launched.supervise.stop_deadline);
	if (driver->end == SUPERVISE_STOPPED && (train->elastic || driver->attempts > 1) &&
	    !driver->restarts)
		summary.totals.step = summary.checkpoint_step;
	if (!summary.checkpoint_step)
		summary.checkpoint_step = command_saved_step(train, summary.totals.step);
	if (train->outputs &&
	    outputs_report(train->outputs, summary.end == SUPERVISE_DONE && train->load->command,
			   &missed) < 0 &&
	    summary.end == SUPERVISE_DONE) {
		summary.end = SUPERVISE_FAILED;
		summary.why = &missed;
	}
	if (summary.end == SUPERVISE_FAILED || summary.end == SUPERVISE_LOST) {
		explained = *summary.why;
		train_unsent_explain(&explained, &train->files, summary.report);
		summary.why = &explained;
	}
	return train_finish(train, &summary, &attempt->collect);
}

static void drive_begin(struct drive *drive)
{
	struct train *train = drive->train;

	drive->driver = (struct driver){ .elastic = train->elastic,
					 .patience_s = train_patience(train),
					 .link_s = train_link_patience(train),
					 .step = train->restore.step,
					 .restarts = !job_kind(&train->load->job)->has_checkpoints,
					 .max_restarts = train->load->job.params.max_restarts };
	train->files.admit = train_files_admit;
	train->files.admit_arg = train;
	train->outputs = train_outputs_new(train);
	train->saved_step = train->restore.step;
	train->totals = (struct progress_totals){ .step = train->restore.step,
						  .start_step = train->restore.step,
						  .elapsed_s = train->restore.elapsed_s,
						  .best = train->restore.best,
						  .last_loss = NAN };
	command_read_totals(train);
	train->gave_up = SUPERVISE_FAILED;
	error_set(&train->reason, "cannot choose a synchronisation plan; see %s/" RUNDIR_LOG,
		  train->rundir.path);
	train_open(train);
	if (train->plan.planner->begin)
		train->plan.planner->begin(train);
	drive_observe(drive);
	if (train->elastic) {
		drive->driver.unsaved = elastic_begin(train->elastic);
		return;
	}
	terms_remove(&train->rundir);
	if (!roles[train->role].yields_to_owners)
		owners_warn(&train->hosts, job_kind(&train->load->job)->synchronises);
	for (size_t i = 0; hosts_remote(&train->hosts) && i < train->hosts.count; i++)
		train->hosts.entries[i].patience_s = drive->driver.patience_s;
}

int train_launch(struct train *train)
{
	struct drive drive = { .train = train };
	enum driver_action action;
	int status;

	drive_begin(&drive);
	do {
		drive_observe(&drive);
		action = driver_next(&drive.driver, &drive.facts);
		switch (action) {
		case DRIVER_TRAIN: drive_train(&drive); break;
		case DRIVER_WAIT: drive_wait(&drive); break;
		case DRIVER_ADOPT: elastic_adopt(train->elastic); break;
		case DRIVER_SAVE:
			attempt_save(train,
				     drive.driver.ended && drive.driver.end != SUPERVISE_STOPPED);
			break;
		case DRIVER_END: break;
		}
	} while (action != DRIVER_END);
	control_restart(train->server, "");
	if (outputs_stay(train->outputs)) { /* the copy may take long */
		if (drive.driver.end == SUPERVISE_FAILED || drive.driver.end == SUPERVISE_LOST)
			log_info("collecting the outputs after a failure: %s",
				 drive.attempt.err.text);
		outputs_finish(train->outputs, &(struct host_sessions){ 0 }, train->server);
	}
	if (train->elastic)
		elastic_end(train->elastic, drive.driver.searching && drive.facts.unasked > 0);
	if (train->hooks.finished)
		train->hooks.finished(train->hooks.arg, drive.driver.timed_out);
	if (drive.attempt.programs.began > 0)
		train->command.amended = train_is_amended(train);
	status = train->is_handed_over ? EXIT_DONE : drive_finish(&drive);
	if (drive.attempt.programs.began > 0)
		train->saved_step = 1;
	attempt_release(&drive.attempt);
	outputs_free(TAKE(train->outputs));
	return status;
}

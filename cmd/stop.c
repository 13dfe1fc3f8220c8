/* dstrain stop: asks a run to save a checkpoint and end. */
#include <signal.h>

#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/train/summary.h"
#include "cmd/unattended/recover.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/rundir/control_client.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/rundir/runs.h"
#include "lib/rundir/safe_copy.h"
#include "lib/system/clock.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"

#define ANSWER_S 5.0
#define STALE_S	 45.0 /* longest wait for a run that has the request, but no current status */
#define SHOW_S	 1.0
#define LEAVE_S	 10.0 /* time to end after the result, or after the loss of the connection */

struct stop_flags {
	struct flags common;
	double grace_s; /* 0: the run's */
	bool now;
};

static void log_outputs(const struct run *run)
{
	SCOPED_FREE char *copy = safe_copy_show(run->facts);

	if (copy)
		log_info("safe copy: %s", copy);
	if (run_file_exists(run->dir, RUNDIR_PARTIAL))
		log_warn("the files of interrupted saves are in '%s/" RUNDIR_PARTIAL
			 "'; a resume does not use them",
			 run->dir);
}

/* Reports how the run ended. `asked`: it was active until now. */
static int report_end(const struct run *run, const struct stop_flags *flags, bool asked)
{
	bool is_script = json_get(run->facts, "command");
	double reached = json_get_real(run->facts, is_script ? "elapsed_s" : "step", 0);
	SCOPED_FREE char *when = is_script ? xstrdup(units_show_seconds(reached).text)
					   : xasprintf("step %.0f", reached);

	if (run_is(run, "killed")) {
		SCOPED_FREE char *remedy = run_remedy(run);

		log_error("'%s' %s: its orchestrator was killed; %s", run->dir,
			  run_is_orphaned(run) ? "cannot be stopped yet" : "is not running",
			  remedy);
		return EXIT_FAILED;
	}
	if (!asked) {
		log_info("'%s' has already ended: %s after %s", run->dir, run_state(run), when);
	} else if (!run_is(run, "stopped") && !run_is(run, "done") &&
		   !(run_is(run, "aborted") && (flags->now || reached == 0))) {
		summary_log(run->facts);
		return EXIT_FAILED;
	} else if (is_script) {
		log_outputs(run);
		log_info("%s after %s", run_state(run), when);
	} else {
		log_info("%s after %s; the latest checkpoint is at step %llu", run_state(run), when,
			 json_get_count(run->facts, "checkpoint_step", 0));
	}
	return EXIT_DONE;
}

static void show_saving(const struct json *saving)
{
	double bytes = json_get_real(saving, "bytes", 0), total = json_get_real(saving, "total", 0);
	SCOPED_FREE char *text = xasprintf("saving: %s %s%s", units_show_bytes(bytes).text,
					   total > 0 ? "of " : "so far",
					   total > 0 ? units_show_bytes(total).text : "");

	log_status(total > 0 ? bytes / total : 0, bytes > 0 ? text : "");
}

/* Returns 0 once the orchestrator has sent the result or closed the connection. In any case, `err`
 * gets the last reason for a stale status. */
static int await_result(struct control_client *client, struct run *run, struct error *err)
{
	for (double deadline = clock_now() + ANSWER_S; clock_now() < deadline;) {
		SCOPED_JSON struct json *answer = NULL;
		int got = control_client_next(client, clock_now() + SHOW_S, &answer, IGNORE_ERROR);

		if (got < 0 || json_has_text(answer, "kind", "result"))
			return 0;
		if (json_has_text(answer, "kind", "error"))
			return error_set(err, "%s", json_get_text(answer, "text"));
		if (got == 0)
			run_refresh(run);
		if (got > 0 || !json_get_text(run->facts, "stale"))
			deadline = clock_now() + STALE_S;
		else
			error_set(err, "%s", json_get_text(run->facts, "stale"));
		show_saving(json_get(run->facts, "saving"));
	}
	return -1;
}

static int ask_to_stop(struct run *run, const struct stop_flags *flags, struct error *err)
{
	SCOPED_JSON struct json *question = control_client_request("stop");
	struct control_client client;
	int status;

	if (flags->grace_s > 0)
		json_add_real(question, "grace_s", flags->grace_s);
	json_add_bool(question, "now", flags->now);
	status = run_request(run, question, &client, err);
	if (status == 0) {
		status = await_result(&client, run, err);
		log_status(1, "");
		control_client_close(&client);
	}
	if (!run_await_end(run, status == 0 ? LEAVE_S : 0) && status == 0)
		status = error_set(err, "the run received the request but has not stopped yet");
	return run->live ? status : 0;
}

/* Returns true if it has ended a hung orchestrator or follower. */
static bool kill_silent(struct run *run)
{
	struct lock_holder holder;

	if (!run_is(run, "silent") || json_get(run->facts, "coordinator") ||
	    !rundir_holder(run->dir, &holder) || holder.foreign || holder.pid <= 0)
		return false;
	log_warn("killing process %d, which is not responding", holder.pid);
	return kill(holder.pid, SIGKILL) == 0 && run_await_end(run, LEAVE_S);
}

static int stop(const struct flags *common)
{
	const struct stop_flags *flags = FLAGS_AS(common, struct stop_flags);
	SCOPED(run_release) struct run run = { 0 };
	struct error err;
	bool asked, killed, was_connected;

	if (recover_find(&run, flags->common.operands[0], &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	asked = run.live;
	was_connected = !run_is(&run, "unattended");
	error_set(&err, "its results have not been collected");
	killed = asked && ask_to_stop(&run, flags, &err) < 0 && flags->now && kill_silent(&run);
	if (killed && run_is(&run, "unattended"))
		return stop(common);
	if (flags->common.json && !run.live)
		output_json(run.facts);
	if (!run.live && !run_is(&run, "unattended"))
		return killed && !run_is_orphaned(&run) ? EXIT_DONE
							: report_end(&run, flags, asked);
	log_error("cannot %s '%s': %s%s", run.live ? "stop" : "finish stopping", run.dir, err.text,
		  run_is(&run, "silent") && !flags->now ? "; to kill it, add --now" : "");
	if (run_is(&run, "unattended") && !run_file_exists(run.dir, RUNDIR_RESULT))
		log_info("the stop %s delivered, so the run may still be training; "
			 "repeat this command later",
			 was_connected ? "may not have been" : "was not");
	return run_is(&run, "unattended") ? EXIT_LOST : EXIT_FAILED;
}

#define TO(field) offsetof(struct stop_flags, field)

static const struct flag stop_flag_table[] = {
	{ { "grace", OPT_SECONDS, TO(grace_s), "0s",
	    "time limit for saving the checkpoint (default: the run's --grace)" },
	  "TIME" },
	{ { "now", OPT_BOOL, TO(now), "no", "stop immediately, without a checkpoint" } },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item stop_examples[] = {
	{ "stop runs/iris", "Save a checkpoint and stop" },
	{ "stop runs/iris --now", "Stop immediately" },
	{ 0 },
};

const struct command stop_command = {
	.name = "stop",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_DIRECTORY,
	.flags = stop_flag_table,
	.flags_size = sizeof(struct stop_flags),
	.summary = "Save a checkpoint and stop a run",
	.details = "RUN is a run directory or a run name from `dstrain ps`. Waits until the run "
		   "has stopped, and prints its last step. Continue later with `dstrain resume`.",
	.examples = stop_examples,
	.manual = "dstrain-control",
	.run = stop,
};

/* dstrain stop: asks a run to save a checkpoint and end. */
#include <string.h>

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
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/rundir/safe_copy.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define ANSWER_S 5.0
#define SHOW_S	 1.0
#define LEAVE_S	 10.0 /* time to end after the result, or after the loss of the connection */

struct stop_flags {
	struct flags common;
	double grace_s; /* 0: the run's */
	bool now;
};

static bool is_state(const struct run *run, const char *state)
{
	return strcmp(run_state(run), state) == 0;
}

/* Reports the end of a command, which has neither steps nor checkpoints. */
static int report_command_end(const struct run *run, const struct stop_flags *flags, bool asked)
{
	double ran = json_get_real(run->facts, "elapsed_s", 0);
	bool as_asked = is_state(run, "stopped") || is_state(run, "done") ||
			(is_state(run, "aborted") && (flags->now || ran == 0));
	struct units_text time = units_show_seconds(ran);
	SCOPED_FREE char *copy = safe_copy_show(run->facts);

	if (asked && !as_asked) {
		summary_log(run->facts);
		return EXIT_FAILED;
	}
	if (asked && copy)
		log_info("safe copy: %s", copy);
	if (asked && run_file_exists(run->dir, RUNDIR_PARTIAL))
		log_warn("the files of interrupted saves are in '%s/" RUNDIR_PARTIAL
			 "'; a resume does not use them",
			 run->dir);
	if (asked)
		log_info("%s after %s", run_state(run), time.text);
	else
		log_info("'%s' has already ended: %s after %s", run->dir, run_state(run),
			 time.text);
	return EXIT_DONE;
}

/* Reports how the run ended. `asked`: it was active until now. */
static int report_end(const struct run *run, const struct stop_flags *flags, bool asked)
{
	unsigned long long step = json_get_count(run->facts, "step", 0);
	unsigned long long saved = json_get_count(run->facts, "checkpoint_step", 0);

	if (flags->common.json)
		output_json(run->facts);
	if (is_state(run, "unattended")) {
		log_error("cannot stop '%s' while its hosts are unreachable; try again later",
			  run->dir);
		return EXIT_LOST;
	}
	if (is_state(run, "killed")) {
		SCOPED_FREE char *remedy = run_remedy(run);

		log_error("'%s' %s: its orchestrator was killed; %s", run->dir,
			  run_is_orphaned(run) ? "cannot be stopped yet" : "is not running",
			  remedy);
		return EXIT_FAILED;
	}
	if (json_get(run->facts, "command"))
		return report_command_end(run, flags, asked);
	if (!asked) {
		log_info("'%s' has already ended: %s after step %llu", run->dir, run_state(run),
			 step);
		return EXIT_DONE;
	}
	if (is_state(run, "stopped") || is_state(run, "done")) {
		log_info("%s after step %llu; the latest checkpoint is at step %llu",
			 run_state(run), step, saved);
		return EXIT_DONE;
	}
	if (is_state(run, "aborted") && (flags->now || !step)) {
		log_info("aborted after step %llu; the latest checkpoint is at step %llu", step,
			 saved);
		return EXIT_DONE;
	}
	summary_log(run->facts);
	return EXIT_FAILED;
}

static void show_saving(const char *dir)
{
	SCOPED_JSON struct json *status = NULL;
	SCOPED_FREE char *text = NULL;
	double bytes, total;

	control_client_ask(dir, control_client_request("status"), SHOW_S, &status);
	bytes = json_get_real(json_get(status, "saving"), "bytes", 0);
	total = json_get_real(json_get(status, "saving"), "total", 0);
	text = xasprintf("saving: %s %s%s", units_show_bytes(bytes).text,
			 total > 0 ? "of " : "so far",
			 total > 0 ? units_show_bytes(total).text : "");
	log_status(total > 0 ? bytes / total : 0, bytes > 0 ? text : "");
}

/* Returns 0 once the orchestrator has sent the result or closed the connection. */
static int await_result(struct control_client *client, const char *dir, struct error *err)
{
	for (bool answered = false;; answered = true) {
		SCOPED_JSON struct json *answer = NULL;
		int got = control_client_next(client, clock_now() + (answered ? SHOW_S : ANSWER_S),
					      &answer, err);

		if (got < 0 || json_has_text(answer, "kind", "result"))
			return 0;
		if (got == 0 && answered)
			show_saving(dir);
		else if (got == 0)
			return error_set(err, "its orchestrator is not responding");
		if (json_has_text(answer, "kind", "error"))
			return error_set(err, "%s", json_get_text(answer, "text"));
	}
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
		status = await_result(&client, run->dir, err);
		log_status(1, "");
		control_client_close(&client);
	}
	if (!run_await_end(run, status == 0 ? LEAVE_S : 0) && status == 0)
		status = error_set(err, "the run received the request but has not stopped yet");
	return run->live ? status : 0;
}

static int stop(const struct flags *common)
{
	const struct stop_flags *flags = FLAGS_AS(common, struct stop_flags);
	SCOPED(run_release) struct run run = { 0 };
	struct error err;
	bool asked;

	if (recover_find(&run, flags->common.operands[0], &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	asked = run.live;
	if (asked && ask_to_stop(&run, flags, &err) < 0) {
		log_error("cannot stop '%s': %s", run.dir, err.text);
		return EXIT_FAILED;
	}
	return report_end(&run, flags, asked);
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

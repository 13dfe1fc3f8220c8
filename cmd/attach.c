/* dstrain attach: watches a run from another terminal. */
#include <math.h>

#include "cmd/cli/live_view.h"
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/train/attempt/detach.h"
#include "cmd/train/elastic/terms.h"
#include "cmd/train/summary.h"
#include "cmd/unattended/recover.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/words.h"
#include "lib/elastic/orphans.h"
#include "lib/rundir/control_client.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/rundir.h"
#include "lib/rundir/runs.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define LEAVE_S 10.0

/* Returns the result, or NULL if the connection ends or a signal comes first. Caller frees. */
static struct json *watch(struct control_client *client, const struct flags *flags)
{
	struct json *answer = NULL;
	struct live_view view;

	live_view_open(&view, flags, true);
	while (!stop_signal() && control_client_next(client, INFINITY, &answer, IGNORE_ERROR) > 0 &&
	       !json_has_text(answer, "kind", "result")) {
		if (!live_view_show(&view, answer) && json_get_text(answer, "text")) {
			progress_hide();
			log_print(json_get_text(answer, "text"));
		}
		json_free(TAKE(answer));
	}
	progress_hide();
	return answer;
}

static int show_result(const struct json *result, const struct flags *flags, bool epochs)
{
	if (flags->json)
		output_json(result);
	else if (json_has_text(result, "state", "done") && !flags->quiet)
		summary_print(result, epochs);
	return (int)json_get_count(result, "exit_status", EXIT_FAILED);
}

/* Reports a run that ended without sending us its result. */
static int show_end(const struct run *run, const struct flags *flags)
{
	if (run_is(run, "killed")) {
		SCOPED_FREE char *remedy = run_remedy(run);

		log_error("the orchestrator of '%s' was killed; %s", run->dir, remedy);
		return EXIT_FAILED;
	}
	if (rundir_is_unattended(run->dir)) /* the reason is logged */
		return EXIT_LOST;
	summary_log(run->facts);
	return show_result(run->facts, flags, true);
}

static int attach_follow(struct run *run, const struct flags *flags, struct error *err)
{
	SCOPED_JSON struct json *result = NULL;
	SCOPED_JSON struct json *question = control_client_request("attach");
	struct control_client client;
	int status = run->live ? run_request(run, question, &client, err) : -1;

	if (status < 0 && stop_signal())
		return 128 + stop_signal();
	if (status < 0) {
		run_refresh(run);
		return run->live ? error_prefix(err, "cannot attach to '%s'", run->dir)
				 : show_end(run, flags);
	}
	result = watch(&client, flags);
	control_client_close(&client);
	if (result) {
		json_add_text(result, "run_dir", run->dir);
		return show_result(result, flags, false);
	}
	if (stop_signal()) {
		log_info("the run continues; to stop it: dstrain stop %s",
			 shell_path(run->dir).text);
		return 128 + stop_signal();
	}
	if (run_await_end(run, LEAVE_S))
		return show_end(run, flags);
	return error_set(err, "the orchestrator of '%s' has stopped responding", run->dir);
}

/* Starts another orchestrator in the background, if the workers of the last one may wait for it. */
static void revive(struct run *run)
{
	SCOPED(opt_texts_release) struct opt_texts words = { 0 };
	SCOPED(terms_release) struct terms terms = { 0 };

	if (run->live || !run_is(run, "killed") || !orphans_may_wait(run->dir) ||
	    !terms_read(&terms, run->dir) || terms.orphans_s == 0)
		return;
	log_info("the orchestrator of '%s' was killed, but the workers are still running; starting "
		 "a new orchestrator",
		 run->dir);
	words_add(&words, "/proc/self/exe");
	words_add_flag(&words, "resume", run->dir);
	words_add(&words, "--detach");
	words_add(&words, "--alert-after=%gs", terms.alert_s);
	words_add_flag(&words, "--notify", terms.notify);
	words_add_flag(&words, "--alert", terms.alert);
	detach_start(words.values);
	run_refresh(run);
}

static int attach(const struct flags *flags)
{
	SCOPED(run_release) struct run run = { 0 };
	struct error err;
	int status;

	stop_install(false);
	if (recover_find(&run, flags->operands[0], &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	revive(&run);
	status = attach_follow(&run, flags, &err);
	return status < 0 ? output_failure(EXIT_FAILED, &err) : status;
}

static const struct help_item attach_examples[] = {
	{ "attach runs/iris", "Watch a run that was started with --detach" },
	{ 0 },
};

const struct command attach_command = {
	.name = "attach",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_DIRECTORY,
	.flags = (const struct flag[]){ { FLAG_JSON }, { { 0 } } },
	.summary = "Watch a run from another terminal",
	.details = "RUN is a run directory or a run name from `dstrain ps`. Shows the run's "
		   "progress and summary, then exits with the run's exit status. Ctrl-C detaches "
		   "without stopping the run.\n"
		   "If the orchestrator has died and its workers are still waiting (see `dstrain "
		   "run --orphans`), starts a new orchestrator for them.",
	.examples = attach_examples,
	.manual = "dstrain-control",
	.run = attach,
};

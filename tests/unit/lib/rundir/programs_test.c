/* The progress line and the warnings of a run whose ranks are a user's command. */
#include "tests/support/unit.h"

#include <fcntl.h>
#include <math.h>

#include "lib/base/buf.h"
#include "lib/base/scoped.h"
#include "lib/metrics/metrics.h"
#include "lib/protocol/control.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/programs.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/rundir.h"
#include "lib/system/log.h"
#include "tests/support/scratch.h"

static char logged[1024];

static void keep_log(const char *text)
{
	snprintf(logged, sizeof(logged), "%s", text);
}

static struct error err;

/* Returns what the terminal receives when the live line is due. Caller frees. */
static char *live_line(struct programs *programs, const char *output)
{
	int saved = dup(STDERR_FILENO), status;
	int screen = open("screen", O_WRONLY | O_CREAT | O_TRUNC, 0600);
	struct buf text = { 0 };

	programs->shown = -INFINITY;
	dup2(screen, STDERR_FILENO);
	status = programs_show(programs, output, NULL, &err);
	programs_release(programs);
	dup2(saved, STDERR_FILENO);
	close(saved);
	close(screen);
	assert_int_equal(status, 0);
	assert_int_equal(file_read(&text, "screen", 1024, &err), 0);
	return buf_take(&text);
}

static void the_live_line_shows_the_output_and_then_the_steps(void **state)
{
	const struct control_step step = {
		.step = 1, .loss_sum = 5, .count = 2, .step_s = 2, .exposed_comm_s = 0.5
	};
	struct rundir rundir = { 0 };
	struct programs programs = { .command = "train", .rundir = &rundir, .live = true };
	struct progress_env env = { .world = 1, .quiet = true, .of_command = true };
	SCOPED_FREE char *before = NULL, *after = NULL;
	struct progress *progress;
	char none[] = "";

	(void)state;
	assert_int_equal(rundir_create(&rundir, "shown", "x", &err), 0);
	env.metrics = metrics_open(NULL, &(struct metrics_env){ .dir = rundir.path }, &err);
	assert_non_null(env.metrics);
	programs.metrics = env.metrics;
	programs.progress = progress = progress_open(&env);
	progress_begin(progress,
		       &(struct control_ready){ .steps = 4, .loss = none, .mean_loss = NAN });
	assert_int_equal(programs_begin(&programs, 1, &err), 0);
	before = live_line(&programs, "loading");
	assert_true(strstr(before, "running for ") && strstr(before, "  loading"));
	assert_int_equal(progress_step(progress, 0, &step, &err), 0);
	after = live_line(&programs, NULL);
	assert_non_null(strstr(after, "step 1/4  loss 2.5"));
	assert_non_null(strstr(after, "  waiting 25 %"));
	programs.live = false;
	for (int i = 0; i < 2; i++) { /* a plain line is not repeated */
		SCOPED_FREE char *plain = NULL;

		programs.logged = -INFINITY;
		plain = live_line(&programs, NULL);
		assert_int_equal(strstr(plain, "step 1/4") != NULL, i == 0);
	}
	for (int is_bar = 0; is_bar < 2; is_bar++) { /* it shows a bar, but not half a line */
		SCOPED_FREE char *plain = NULL;

		programs.logged = -INFINITY;
		programs.logged_steps = 0;
		buf_addf(&programs.echo.out.pending, "\rold%cepoch 0", is_bar ? '\r' : '\n');
		echo_flush(&programs.echo, false, NULL);
		plain = live_line(&programs, echo_incomplete_line(&programs.echo));
		assert_non_null(strstr(plain, "step 1/4"));
		assert_int_equal(strstr(plain, "epoch 0") != NULL, is_bar);
	}
	progress_close(progress);
	metrics_close(env.metrics, NULL);
	rundir_release(&rundir);
}

static void a_rank_with_other_package_versions_is_named(void **state)
{
	struct progress *progress = progress_open(&(struct progress_env){ .world = 3 });
	struct progress_model model = { .device = "", .software = "torch 2.4" };

	(void)state;
	log_also(keep_log);
	progress_model(progress, 0, &model);
	progress_model(progress, 1, &model);
	assert_null(strstr(logged, "mixing versions"));
	model.software = "torch 2.5";
	progress_model(progress, 2, &model);
	log_also(NULL);
	assert_non_null(strstr(logged, "rank 2 runs the script with torch 2.5; mixing versions"));
	progress_close(progress);
}

static void timings_that_cannot_be_recorded_are_only_a_warning(void **state)
{
	struct rundir rundir = { 0 };
	struct progress *progress;

	(void)state;
	assert_int_equal(rundir_create(&rundir, "untimed", "x", &err), 0);
	assert_int_equal(dir_make("untimed/" RUNDIR_RANK_TIMES, &err), 0);
	log_also(keep_log);
	progress = progress_open(&(struct progress_env){ .world = 1, .rundir = &rundir });
	log_also(NULL);
	assert_non_null(strstr(logged, "warning: cannot record per-rank timings: "));
	progress_close(progress);
	rundir_release(&rundir);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_live_line_shows_the_output_and_then_the_steps),
		cmocka_unit_test(a_rank_with_other_package_versions_is_named),
		cmocka_unit_test(timings_that_cannot_be_recorded_are_only_a_warning),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}

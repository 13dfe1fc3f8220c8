/* Progress display for the ranks of a command. */
#include "lib/rundir/programs.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/plain_line.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "lib/metrics/metrics.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/rundir.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define LIVE_S	0.5 /* seconds between two updates of the live line */
#define PLAIN_S 10.0
#define CHECK_S 0.5

static double programs_elapsed(const struct programs *programs)
{
	return programs->began > 0 ? clock_now() - programs->began : 0;
}

static int write_launch(const struct programs *programs, uint32_t count, struct error *err)
{
	SCOPED_JSON struct json *json = json_object_new();
	SCOPED_BUF struct buf line = { 0 };

	json_add_text(json, "kind", "launch");
	json_add_text(json, "command", programs->command);
	json_add_count(json, "world", count);
	json_print(json, 0, &line);
	buf_add(&line, "\n", 1);
	if (!programs->metrics)
		return rundir_write(programs->rundir, RUNDIR_METRICS, line.data, line.length, err);
	metrics_write(programs->metrics, json);
	return 0;
}

int programs_begin(struct programs *programs, uint32_t count, struct error *err)
{
	int status = write_launch(programs, count, err);

	programs->began = programs->shown = clock_now();
	if (programs->live)
		log_before_line(progress_hide);
	log_info("%u process%s: %s", count, count == 1 ? "" : "es", programs->command);
	log_info("to see the output%s: dstrain logs %s --follow",
		 programs->echo.prints ? " of all ranks" : "",
		 shell_path(programs->rundir->path).text);
	return status;
}

/* Adds the fields of the progress line, the least important last. */
static void add_steps(const struct progress_totals *t, const char *gap, struct buf *line)
{
	double step_s = t->recent_steps_per_s > 0 ? 1 / t->recent_steps_per_s : NAN;

	buf_addf(line, "step %llu", (unsigned long long)t->step);
	if (t->steps >= t->step)
		buf_addf(line, "/%llu", (unsigned long long)t->steps);
	if (t->epoch_targets)
		buf_addf(line, "%sloss %s", gap, units_show_loss(t->last_loss).text);
	if (step_s > 0)
		buf_addf(line, "%s%.3g s/step", gap, step_s);
	if (step_s > 0 && t->steps >= t->step)
		buf_addf(line, "%sleft %s", gap, units_show_seconds(t->left_s).text);
	if (t->times.step_s > 0)
		buf_addf(line, "%swaiting %.0f %%", gap,
			 100 * t->times.exposed_comm_s / t->times.step_s);
	buf_addf(line, "%ssent %s", gap, units_show_bytes((double)traffic_sent(&t->traffic)).text);
}

/* `gap` separates the fields that a narrow terminal may drop. */
static char *draw(const struct programs *programs, const char *gap)
{
	struct progress_totals totals = programs_totals(programs);
	struct buf line = { 0 };

	if (programs->live && totals.step_count && totals.steps >= totals.step)
		progress_add_bar(&line, &totals);
	if (totals.step_count)
		add_steps(&totals, gap, &line);
	else
		buf_addf(&line, "running for %s",
			 units_show_seconds(programs_elapsed(programs)).text);
	if (programs->output && programs->output[0])
		buf_addf(&line, "%s%s", totals.step_count ? gap : "  ", programs->output);
	return buf_take(&line);
}

static void show_line(struct programs *programs, struct control_server *server)
{
	double now = clock_now(), ran = programs_elapsed(programs);
	bool live = programs->live && now >= programs->shown + LIVE_S;
	uint64_t steps = programs_totals(programs).step_count;
	/* Without steps, plain lines become rarer, as they have little information. */
	double due = steps ? programs->logged + PLAIN_S : fmax(PLAIN_S, 2 * programs->logged);
	bool plain = !programs->live && !programs->quiet && ran >= due &&
		     (!steps || steps != programs->logged_steps);
	SCOPED_FREE char *full = NULL, *narrow = NULL;

	if (!live && !plain && !control_server_wants_progress(server))
		return;
	full = draw(programs, "  ");
	narrow = draw(programs, "\t");
	if (live) {
		progress_show(full, narrow);
		programs->shown = now;
	}
	if (plain) {
		log_progress("%s", full);
		programs->logged = ran;
		programs->logged_steps = steps;
	}
	if (control_server_wants_progress(server))
		control_server_progress(server, full, narrow);
}

int programs_show(struct programs *programs, const char *output, struct control_server *server,
		  struct error *err)
{
	bool is_cut = output && programs->progress && !programs->live && !strchr(output, '\r');
	SCOPED_FREE char *line = output ? plain_line(output, is_cut ? 0 : strlen(output)) : NULL;

	if (line && setting_is_text(line)) {
		free(programs->output);
		programs->output = TAKE(line);
	}
	show_line(programs, server);
	if (clock_now() < programs->checked + CHECK_S)
		return 0;
	programs->checked = clock_now();
	return rundir_check(programs->rundir, err);
}

struct progress_totals programs_totals(const struct programs *programs)
{
	double seconds = programs_elapsed(programs);
	struct progress_totals totals = {
		.launched = true, .elapsed_s = seconds, .here_s = seconds, .last_loss = NAN
	};

	if (programs->progress) {
		totals = progress_totals(programs->progress);
		traffic_add(&totals.traffic, &programs->before.traffic);
		if (isnan(totals.last_loss))
			totals.last_loss = programs->before.loss;
		if (!totals.parameters)
			totals.parameters = programs->before.parameters;
	}
	totals.command = programs->command;
	return totals;
}

void programs_release(struct programs *programs)
{
	if (programs->live) {
		progress_hide();
		log_before_line(NULL);
	}
	echo_release(&programs->echo);
	free(programs->output);
	programs->output = NULL;
}

/* Progress on the terminal: the live line, which is rewritten in place, and the epochs above it. */
#include <math.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/protocol/control.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/rundir/progress.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"

enum { BAR = 10 };

static size_t shown_columns; /* of the table of evaluations on the terminal */
static bool line_is_shown;   /* the terminal's cursor is on a live line */

void progress_hide(void)
{
	if (line_is_shown)
		terminal_write_trusted(STDERR_FILENO, "\r\033[K");
	line_is_shown = false;
}

/* Adds as many of the tab-separated fields as fit. Only the first one is ever cut. */
static void add_fields(struct buf *line, const char *fields, size_t width)
{
	size_t length = strcspn(fields, "\t"), kept = length < width ? length : width;

	while (kept > 0 && (fields[kept] & 0xc0) == 0x80) /* inside a UTF-8 character */
		kept--;
	buf_add(line, fields, kept);
	while (kept == length && fields[length]) {
		fields += length + 1;
		length = strcspn(fields, "\t");
		kept = line->length + 2 + length <= width ? length : 0;
		if (kept)
			buf_addf(line, "  %.*s", (int)length, fields);
	}
}

void progress_show(const char *full, const char *narrow)
{
	size_t width = terminal_width(STDERR_FILENO) - 1; /* a wrapped line cannot be rewritten */
	SCOPED_BUF struct buf line = { 0 };

	if (!terminal_admits(STDERR_FILENO, TERMINAL_PROGRESS, full))
		return;
	add_fields(&line, strlen(full) > width ? narrow : full, width);
	terminal_write_trusted(STDERR_FILENO, "\r\033[K");
	fputs(buf_text(&line), stderr);
	line_is_shown = true;
}

struct units_text progress_speed(double samples_per_s, double tokens_per_s)
{
	if (tokens_per_s > 0)
		return units_format("%.*f samples/s, %.0f tokens/s", samples_per_s < 10 ? 2 : 0,
				    samples_per_s, tokens_per_s);
	return units_format("%.0f samples/s", samples_per_s);
}

struct units_text progress_show_speed(const struct progress_totals *totals, double samples_per_s)
{
	bool tokens = totals->tokens_per_sample && totals->samples_seen;
	double length = tokens ? (double)totals->tokens_seen / (double)totals->samples_seen : 0;

	return progress_speed(samples_per_s, samples_per_s * length);
}

/* Returns the name of the main score, and sets its text. */
static const char *main_score(struct units_text *text, const struct progress_totals *totals,
			      const struct progress_eval *eval)
{
	if (totals->perplexity) {
		*text = units_format("%.2f", exp(eval->loss));
		return "perplexity";
	}
	if (!isnan(eval->r2)) {
		*text = units_format("%.3f", eval->r2);
		return "R2";
	}
	*text = isnan(eval->accuracy) ? units_format("-")
				      : units_format("%.2f %%", 100 * eval->accuracy);
	return "accuracy";
}

void progress_add_score(struct buf *line, const char *gap, const struct progress_totals *totals)
{
	struct units_text score;
	const char *name;

	if (totals->eval_count == 0)
		return;
	name = main_score(&score, totals, &totals->evals[totals->eval_count - 1]);
	buf_addf(line, "%s%s %s", gap, name, score.text);
}

void progress_add_bar(struct buf *line, const struct progress_totals *totals)
{
	int done = totals->step < totals->steps ? (int)(BAR * totals->step / totals->steps) : BAR;

	buf_addf(line, "[%.*s%.*s] ", done, "##########", BAR - done, "----------");
}

/* The widths are fixed in advance, so that rows can be printed as they arrive. */
void progress_add_row(struct buf *out, const struct progress_totals *totals,
		      const struct progress_eval *eval, const struct progress_eval *heading)
{
	const char *loss = totals->validation ? "validation loss" : "test loss";
	struct units_text score;
	const char *name = main_score(&score, totals, eval);
	int digits = snprintf(NULL, 0, "%4llu", (unsigned long long)totals->steps);
	int width = totals->perplexity ? 10 : 8;
	bool worst = !isnan(eval->worst_accuracy);

	if (heading && !isnan(heading->worst_accuracy))
		buf_addf(out,
			 "worst rank: the lowest accuracy of a rank's weights before averaging\n");
	if (heading)
		buf_addf(out, "epoch  %*s  train loss  %s  %*s  seconds%s\n", digits, "step", loss,
			 width, name, isnan(heading->worst_accuracy) ? "" : "  worst rank");
	buf_addf(out, "%5llu  %*llu  %10s  %*s  %*s  %7.1f", (unsigned long long)eval->epoch,
		 digits, (unsigned long long)eval->step,
		 isnan(eval->train_loss) ? "-" : units_show_loss(eval->train_loss).text,
		 (int)strlen(loss), units_show_loss(eval->loss).text, width, score.text,
		 eval->elapsed_s);
	buf_addf(out, worst ? "%10.2f %%\n" : "\n", 100 * eval->worst_accuracy);
}

void progress_print_row(const struct progress_totals *totals, const struct progress_eval *eval)
{
	size_t columns = isnan(eval->worst_accuracy) ? 6 : 7;
	SCOPED_BUF struct buf row = { 0 };

	if (!isatty(STDOUT_FILENO))
		return;
	if (shown_columns && columns > shown_columns) { /* the last value has no heading */
		struct progress_eval plain = *eval;

		plain.worst_accuracy = NAN;
		progress_add_row(&row, totals, &plain, NULL);
		row.length--;
		buf_addf(&row, "  worst rank %.2f %%\n", 100 * eval->worst_accuracy);
	} else {
		progress_add_row(&row, totals, eval, shown_columns ? NULL : eval);
		shown_columns = shown_columns ? shown_columns : columns;
	}
	progress_hide();
	if (terminal_admits(STDERR_FILENO, TERMINAL_MESSAGE, row.data))
		fputs(row.data, stderr);
}

bool progress_has_rows(void)
{
	return shown_columns > 0;
}

static void add_epoch(struct buf *line, const struct progress_totals *totals,
		      const struct progress_eval *eval)
{
	buf_addf(line, "epoch %llu/%llu", (unsigned long long)eval->epoch,
		 (unsigned long long)((totals->steps - 1) / totals->steps_per_epoch + 1));
	if (eval->step % totals->steps_per_epoch && eval->step < totals->steps)
		buf_addf(line, ", step %llu", (unsigned long long)eval->step);
	buf_addf(line, ": loss %s", units_show_loss(eval->train_loss).text);
}

void progress_log_epoch(const struct progress_totals *totals, const struct progress_eval *eval,
			double samples_per_s)
{
	SCOPED_BUF struct buf line = { 0 };
	bool tested = totals->eval_count > 0 || eval->step == 0;

	if (eval->step > 0)
		add_epoch(&line, totals, eval);
	if (tested)
		buf_addf(&line, "%s %s loss %s",
			 eval->step ? "," : "before training:", eval_split(totals->validation),
			 units_show_loss(eval->loss).text);
	if (tested && totals->perplexity)
		buf_addf(&line, ", perplexity %.2f", exp(eval->loss));
	if (!isnan(eval->accuracy))
		buf_addf(&line, ", accuracy %.2f %%", 100 * eval->accuracy);
	else if (!isnan(eval->r2))
		buf_addf(&line, ", R2 %.3f", eval->r2);
	if (!isnan(eval->worst_accuracy))
		buf_addf(&line, " (%.2f %% on the worst rank)", 100 * eval->worst_accuracy);
	if (eval->step > 0 && !isnan(samples_per_s))
		buf_addf(&line, ", %s", progress_show_speed(totals, samples_per_s).text);
	if (tested)
		log_record(buf_text(&line));
	else
		log_info("%s", buf_text(&line));
}

void progress_log_header(const struct progress_env *env, const struct control_ready *ready,
			 bool scripted)
{
	const char *plural = env->world == 1 ? "" : "s";

	if (ready->parameters == 0)
		log_info("%u rank%s; the script runs its own training loop, so dstrain cannot "
			 "report its progress",
			 env->world, plural);
	else
		log_info("%u rank%s, %llu training and %llu %s sample%s, %llu step%s", env->world,
			 plural, (unsigned long long)ready->samples,
			 (unsigned long long)ready->test_samples, eval_split(env->validates),
			 ready->test_samples == 1 ? "" : "s", (unsigned long long)ready->steps,
			 ready->steps == 1 ? "" : "s");
	if (ready->samples && !ready->test_samples && !scripted && env->start_step == 0)
		log_info("no test set, so only the training loss is shown; set data.test_share to "
			 "0.2 to hold out 20%% of the training samples");
}

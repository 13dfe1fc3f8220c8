/* Reads the rows of earlier attempts from metrics.jsonl. */
#include "lib/rundir/history.h"

#include <math.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/quality/rise.h"
#include "lib/rundir/metrics_scan.h"

/* `count` is the number of losses in the mean. A command's steps may lack one. */
static void take_first_loss(struct history *history, struct json *row, unsigned *count)
{
	double loss = json_get_real(row, "loss", NAN);

	if (isfinite(loss))
		history->first_loss += (loss - history->first_loss) / ++*count;
	json_free(row);
}

static void take_eval(struct history *history, struct json *row, uint64_t best_step)
{
	uint64_t step = json_get_count(row, "step", 0);
	struct json **kept = step ? &history->model : &history->initial;

	if (!row || (step && best_step && step != best_step)) {
		json_free(row);
		return;
	}
	json_free(*kept);
	*kept = row;
}

/* Parses only the first and last step rows: a million of them would take seconds. */
struct history history_read(const char *dir, uint64_t best_step)
{
	struct metrics_scan scan = metrics_scan_open(dir);
	struct history history = { 0 };
	SCOPED_BUF struct buf step = { 0 };
	unsigned losses = 0;
	size_t steps = 0;

	while (metrics_scan_next(&scan, NULL)) {
		if (metrics_scan_has(&scan, "kind", "step")) {
			if (steps++ < RISE_BLOCK)
				take_first_loss(&history, metrics_scan_row(&scan), &losses);
			step.length = 0;
			buf_add(&step, scan.line, scan.length);
		} else if (metrics_scan_has(&scan, "kind", "eval")) {
			take_eval(&history, metrics_scan_row(&scan), best_step);
		}
	}
	metrics_scan_close(&scan);
	if (step.length)
		history.last_step = json_parse(step.data, step.length, IGNORE_ERROR);
	return history;
}

void history_release(struct history *history)
{
	json_free(history->last_step);
	json_free(history->initial);
	json_free(history->model);
	*history = (struct history){ 0 };
}

/* Metrics by which runs are compared. */
#include "cmd/report/outcome.h"

#include <math.h>
#include <string.h>

#include "cmd/report/caveats.h"
#include "cmd/report/subject.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/rundir/result.h"

static struct units_text show_count(double value)
{
	return units_format("%.0f", value);
}

static struct units_text show_percent(double value)
{
	return units_format("%.2f %%", 100 * value);
}

static struct units_text show_ratio(double value)
{
	return units_format("%.4f", value);
}

enum { STEPS, TIME, LOSS, TEST_LOSS, ACCURACY, ROC_AUC, R2, SENT };

const struct outcome outcomes[] = {
	[STEPS] = { "steps", .fact = "step", .counts = true, .show = show_count },
	[TIME] = { "time", .fact = "elapsed_s", .show = units_show_seconds },
	[LOSS] = { "loss", .fact = "loss", .show = units_show_loss },
	[TEST_LOSS] = { "test loss", "validation loss", "test_loss", "loss",
			.show = units_show_loss },
	[ACCURACY] = { "accuracy", "validation accuracy", "accuracy", "accuracy", .grows = true,
		       .show = show_percent },
	[ROC_AUC] = { "ROC AUC", "validation ROC AUC", NULL, "roc_auc", .grows = true,
		      .show = show_ratio },
	[R2] = { "R2", "validation R2", "r2", "r2", .grows = true, .show = show_ratio },
	[SENT] = { "sent", .fact = "bytes_sent", .counts = true, .show = units_show_bytes },
	{ 0 },
};

double outcome_of(const struct subject *run, const struct outcome *outcome)
{
	if (outcome->score)
		return json_get_real(subject_model(run), outcome->score, NAN);
	if (outcome == &outcomes[SENT] && subject_sent(run) > 0)
		return subject_sent(run);
	return json_get_real(run->run.facts, outcome->fact, NAN);
}

static const struct outcome *row_of(enum best_by by)
{
	return &outcomes[by == BEST_ACCURACY ? ACCURACY : by == BEST_R2 ? R2 : TEST_LOSS];
}

double outcome_value(const struct subject *run, enum best_by by)
{
	return outcome_of(run, row_of(by));
}

static bool all_have(const struct subject *runs, size_t count, enum best_by by)
{
	size_t found = 0;

	for (size_t i = 0; i < count; i++) {
		if (isnan(outcome_of(&runs[i], &outcomes[TEST_LOSS])))
			continue;
		found++;
		if (isnan(outcome_value(&runs[i], by)))
			return false;
	}
	return found > 0;
}

/* The metric by which all of them keep their best checkpoint. */
static enum best_by kept_by(const struct subject *runs, size_t count)
{
	enum best_by by = BEST_NONE;

	for (size_t i = 0; i < count; i++) {
		struct best best = best_get_json(runs[i].run.facts);

		if (best.step && by != BEST_NONE && best.by != by)
			return BEST_NONE;
		if (best.step)
			by = (enum best_by)best.by;
	}
	return by;
}

static enum best_by shared_score(const struct subject *runs, size_t count)
{
	enum best_by order[] = { kept_by(runs, count), BEST_ACCURACY, BEST_R2, BEST_LOSS };

	for (size_t i = 0; i < ARRAY_SIZE(order); i++)
		if (order[i] != BEST_NONE && all_have(runs, count, order[i]))
			return order[i];
	return BEST_NONE;
}

/* True if all runs belong to one sweep, which has accepted the differences between them. */
static bool is_one_sweep(const struct subject *runs, size_t count)
{
	size_t parent = strlen(runs[0].run.dir) - strlen(runs[0].run.name);

	for (size_t i = 0; i < count; i++) {
		const struct run *run = &runs[i].run;

		if (strlen(run->dir) - strlen(run->name) != parent ||
		    strncmp(run->dir, runs[0].run.dir, parent) != 0 || !result_in_sweep(run->dir))
			return false;
	}
	return true;
}

enum best_by outcome_choose(const struct subject *runs, size_t count)
{
	SCOPED(caveats_release) struct caveats caveats = { 0 };
	enum best_by by = shared_score(runs, count);

	if (!is_one_sweep(runs, count))
		caveats_find(&caveats, runs, count);
	return caveats.test_differs || (by == BEST_LOSS && caveats.loss_differs) ? BEST_NONE : by;
}

bool outcome_beats(const struct subject *a, const struct subject *b, enum best_by by)
{
	const enum best_by order[] = { by, BEST_LOSS };

	if (by == BEST_NONE || isnan(outcome_value(a, by)))
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(order); i++) {
		double x = outcome_value(a, order[i]), y = outcome_value(b, order[i]);

		if (x != y)
			return isnan(y) || (row_of(order[i])->grows ? x > y : x < y);
	}
	return strcmp(a->run.dir, b->run.dir) < 0;
}

size_t outcome_best(const struct subject *runs, size_t count)
{
	enum best_by by = outcome_choose(runs, count);
	size_t best = 0;

	for (size_t i = 1; i < count; i++)
		if (outcome_beats(&runs[i], &runs[best], by))
			best = i;
	return by == BEST_NONE ? count : best;
}

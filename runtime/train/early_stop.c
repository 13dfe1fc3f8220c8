/* Compares the evaluations of a run. */
#include "runtime/train/early_stop.h"

#include <math.h>
#include <stdint.h>

#include "lib/base/error.h"
#include "lib/protocol/eval_metrics.h"
#include "runtime/coll/coll.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/model/batch.h"
#include "runtime/train/parallel.h"

static int check_metric(enum best_by by, const struct backend_report *report, struct error *err)
{
	if (report->test_samples == 0)
		return error_set(err,
				 "checkpoint.best: %s requires test data, but the recipe has none; "
				 "add some, or set checkpoint.best to none",
				 best_names[by]);
	if (by == BEST_ACCURACY && !report->accuracy)
		return error_set(err,
				 "checkpoint.best: accuracy is not defined for a regression model; "
				 "use loss%s",
				 isnan(report->mean_loss) ? "" : " or r2");
	if (by == BEST_R2 && isnan(report->mean_loss))
		return error_set(err, "checkpoint.best: r2 is not available for this model; use %s",
				 report->accuracy ? "accuracy or loss" : "loss");
	return 0;
}

int early_stop_new(struct early_stop *out, const struct job_params *params,
		   const struct best *before, const struct backend_report *report,
		   struct error *err)
{
	*out = (struct early_stop){ .best = { .by = (uint32_t)params->best },
				    .patience = params->patience,
				    .loss_scale = report->loss_scale,
				    .label_variance = report->label_variance };
	if (params->best == BEST_NONE)
		return 0;
	if (before->by == out->best.by)
		out->best = *before;
	if (out->best.legacy_r2) {
		out->best.value =
			eval_r2((1 - before->value) * report->mean_loss, report->label_variance);
		out->best.legacy_r2 = false;
	}
	return check_metric((enum best_by)params->best, report, err);
}

/* Only rank 0 contributes the scale and the variance, so that all ranks compute the same number. */
int early_stop_judge(struct early_stop *stop, struct net *net, const struct group *world,
		     const struct score *own, size_t step, struct error *err)
{
	enum { LOSS, CORRECT, SAMPLES, SCALE, VARIANCE, TERMS };
	struct parallel ranks = { .net = net };
	double sum[TERMS] = { own->loss_sum, (double)own->correct, (double)own->count }, metric;

	stop->better = stop->ends = false;
	if (stop->best.by == BEST_NONE)
		return 0;
	if (world->index == 0) {
		sum[SCALE] = stop->loss_scale;
		sum[VARIANCE] = stop->label_variance;
	}
	if (!parallel_sum(&ranks, world, sum, TERMS))
		return parallel_check(&ranks, err);
	metric = (stop->best.by == BEST_ACCURACY ? sum[CORRECT] : sum[LOSS] * sum[SCALE]) /
		 sum[SAMPLES];
	if (stop->best.by == BEST_R2)
		metric = eval_r2(metric, sum[VARIANCE]);
	stop->better = best_take(&stop->best, step, metric);
	stop->ends = best_ends(&stop->best, stop->patience);
	stop->fresh = true;
	return 0;
}

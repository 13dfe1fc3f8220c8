/* Compares the evaluations of a run. */
#include "runtime/train/early_stop.h"

#include <math.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/wire.h"
#include "lib/protocol/eval_metrics.h"
#include "runtime/coll/coll.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/model/batch.h"

static int check_metric(enum best_by by, const struct backend *backend, struct error *err)
{
	if (backend->test_samples == 0)
		return error_set(err,
				 "checkpoint.best: %s requires test data, but the recipe has none",
				 best_names[by]);
	if (by == BEST_ACCURACY && !backend->accuracy)
		return error_set(err,
				 "checkpoint.best: accuracy is not defined for a regression model; "
				 "use loss%s",
				 isnan(backend->mean_loss) ? "" : " or r2");
	if (by == BEST_R2 && isnan(backend->mean_loss))
		return error_set(err, "checkpoint.best: r2 is not available for this model; use %s",
				 backend->accuracy ? "accuracy or loss" : "loss");
	return 0;
}

int early_stop_new(struct early_stop *out, const struct job_params *params,
		   const struct best *before, const struct backend *backend, struct error *err)
{
	*out = (struct early_stop){ .best = { .by = (uint32_t)params->best },
				    .patience = params->patience,
				    .loss_scale = backend->loss_scale,
				    .label_variance = backend->label_variance };
	if (params->best == BEST_NONE)
		return 0;
	if (before->by == out->best.by)
		out->best = *before;
	if (out->best.legacy_r2) {
		out->best.value =
			eval_r2((1 - before->value) * backend->mean_loss, backend->label_variance);
		out->best.legacy_r2 = false;
	}
	return check_metric((enum best_by)params->best, backend, err);
}

/* Adds in the order of the ranks, and takes scale and variance from rank 0, so that all ranks
 * compute the same number. */
static double metric_of(enum best_by by, const unsigned char *all, const size_t *starts,
			const size_t *lengths, int count)
{
	double loss = 0, correct = 0, samples = 0, scale = 1, variance = NAN;

	for (int i = 0; i < count; i++) {
		struct wire wire = wire_reader(all + starts[i], lengths[i]);
		double own_scale, own_variance;

		loss += wire_get_f64(&wire);
		correct += (double)wire_get_u64(&wire);
		samples += (double)wire_get_u64(&wire);
		own_scale = wire_get_f64(&wire);
		own_variance = wire_get_f64(&wire);
		scale = i ? scale : own_scale;
		variance = i ? variance : own_variance;
	}
	if (by == BEST_ACCURACY)
		return correct / samples;
	loss = loss * scale / samples;
	return by == BEST_LOSS ? loss : eval_r2(loss, variance);
}

int early_stop_judge(struct early_stop *stop, struct net *net, const struct group *world,
		     const struct score *own, size_t step, struct error *err)
{
	size_t *starts, *lengths;
	struct buf mine = { 0 };
	unsigned char *all;
	int status;

	stop->better = stop->ends = false;
	if (stop->best.by == BEST_NONE)
		return 0;
	starts = xcalloc(2 * (size_t)world->count, sizeof(*starts));
	lengths = starts + world->count;
	wire_put_f64(&mine, own->loss_sum);
	wire_put_u64(&mine, own->correct);
	wire_put_u64(&mine, own->count);
	wire_put_f64(&mine, stop->loss_scale);
	wire_put_f64(&mine, stop->label_variance);
	status = coll_allgather_bytes(net, world, mine.data, mine.length, &all, starts, lengths,
				      err);
	if (status == 0) {
		double metric =
			metric_of((enum best_by)stop->best.by, all, starts, lengths, world->count);

		stop->better = best_take(&stop->best, step, metric);
		stop->ends = best_ends(&stop->best, stop->patience);
		stop->fresh = true;
		free(all);
	}
	buf_release(&mine);
	free(starts);
	return status;
}

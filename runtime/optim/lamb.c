/*
 * LAMB: Adam's direction, scaled in every tensor to the norm of its weights times the learning rate
 * (You et al., "Large batch optimization for deep learning: training BERT in 76 minutes", ICLR
 * 2020, algorithm 2, with phi the identity).
 */
#include <math.h>

#include "runtime/device/kernels.h"
#include "runtime/gpu/gpu.h"
#include "runtime/optim/adam.h"
#include "runtime/optim/optim.h"

static const struct opt options[] = {
	ADAM_OPTIONS("0.001", "1e-6", "0.01",
		     "weight decay, added to the update before the trust ratio is applied"),
	{ 0 }
};

static struct lamb_step lamb_step(const struct adam_params *params, const struct optim_update *u)
{
	double t = (double)u->step + 1, root = sqrt(1 - pow(params->beta2, t));

	return (struct lamb_step){ .scale = u->scale,
				   .decay = (float)(u->decays * params->weight_decay),
				   .beta1 = (float)params->beta1,
				   .rest1 = (float)(1 - params->beta1),
				   .beta2 = (float)params->beta2,
				   .rest2 = (float)(1 - params->beta2),
				   .correction = (float)(root / (1 - pow(params->beta1, t))),
				   .eps = (float)(params->eps * root) };
}

/* Updates the moments, and sums the squares of the weights and of the direction. */
static void lamb_measure_norms(const void *params, const struct optim_update *u)
{
	struct lamb_step step = lamb_step(params, u);
	uint32_t grid[] = { sum_blocks(u->count), 1, 1 };

	if (u->gpu)
		gpu_launch(u->gpu, GPU_lamb_measure, grid, SUM_THREADS,
			   &(struct lamb_measure_call){ .weight = u->weight,
							.grad = u->grad,
							.mean = u->slot[0],
							.square = u->slot[1],
							.weights = u->device_sums,
							.directions = u->device_sums + SUM_BLOCKS,
							.count = u->count,
							.step = step });
	else
		kernels()->lamb_measure(&step, u->weight, u->slot[0], u->slot[1], u->grad, u->count,
					u->sums);
}

/* A tensor of norm 0, such as an initial bias, takes the direction unscaled. */
static void lamb_update(const void *params, const struct optim_update *u)
{
	struct lamb_step step = lamb_step(params, u);
	double weight = sqrt(u->sums[0]), direction = sqrt(u->sums[1]);
	double trust = weight == 0 || direction == 0 ? 1 : weight / direction;

	step.lr = (float)(u->lr * trust);
	if (u->gpu)
		gpu_launch_each(u->gpu, GPU_lamb, u->count,
				&(struct lamb_call){ .weight = u->weight,
						     .mean = u->slot[0],
						     .square = u->slot[1],
						     .count = u->count,
						     .step = step });
	else
		kernels()->lamb(&step, u->weight, u->slot[0], u->slot[1], u->count);
}

const struct optimizer optimizer_lamb = {
	.entry = { .name = "lamb",
		   .summary = "Adam with layer-wise trust ratios, for large batches",
		   .options = options,
		   .params_size = sizeof(struct adam_params) },
	.slot_names = { "exp_avg", "exp_avg_sq" },
	.measure = lamb_measure_norms,
	.update = lamb_update,
};

/* Applies an optimizer's step to a piece of the parameters, on the processor or a GPU. */
#include "runtime/optim/apply.h"

#include "runtime/device/kernels.h"
#include "runtime/gpu/gpu.h"
#include "runtime/optim/optim.h"

void apply_sgd(const struct optim_update *u, const struct sgd_step *step)
{
	if (u->gpu)
		gpu_launch_each(
			u->gpu, GPU_sgd, u->count,
			&(struct sgd_call){ .weight = u->weight,
					    .velocity = step->momentum == 0 ? NULL : u->slot[0],
					    .grad = u->grad,
					    .count = u->count,
					    .step = *step });
	else if (step->momentum == 0)
		kernels()->sgd(step, u->weight, u->grad, u->count);
	else
		kernels()->sgd_momentum(step, u->weight, u->slot[0], u->grad, u->count);
}

void apply_adam(const struct optim_update *u, const struct adam_step *step)
{
	if (u->gpu)
		gpu_launch_each(u->gpu, GPU_adam, u->count,
				&(struct adam_call){ .weight = u->weight,
						     .mean = u->slot[0],
						     .square = u->slot[1],
						     .grad = u->grad,
						     .count = u->count,
						     .step = *step });
	else
		kernels()->adam(step, u->weight, u->slot[0], u->slot[1], u->grad, u->count);
}

void apply_adagrad(const struct optim_update *u, const struct adagrad_step *step)
{
	if (u->gpu)
		gpu_launch_each(u->gpu, GPU_adagrad, u->count,
				&(struct adagrad_call){ .weight = u->weight,
							.sum = u->slot[0],
							.grad = u->grad,
							.count = u->count,
							.step = *step });
	else
		kernels()->adagrad(step, u->weight, u->slot[0], u->grad, u->count);
}

void apply_lamb_measure(const struct optim_update *u, const struct lamb_step *step)
{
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
							.step = *step });
	else
		kernels()->lamb_measure(step, u->weight, u->slot[0], u->slot[1], u->grad, u->count,
					u->sums);
}

void apply_lamb(const struct optim_update *u, const struct lamb_step *step)
{
	if (u->gpu)
		gpu_launch_each(u->gpu, GPU_lamb, u->count,
				&(struct lamb_call){ .weight = u->weight,
						     .mean = u->slot[0],
						     .square = u->slot[1],
						     .count = u->count,
						     .step = *step });
	else
		kernels()->lamb(step, u->weight, u->slot[0], u->slot[1], u->count);
}

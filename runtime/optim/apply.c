/* Applies an optimizer's step to a piece of the parameters, on the CPU or a GPU. */
#include "runtime/optim/apply.h"

#include <string.h>

#include "runtime/device/cpu.h"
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

void apply_clear(const struct optim_update *u, float *y, size_t count)
{
	if (u->gpu)
		gpu_clear(u->gpu, y, count * sizeof(*y));
	else
		memset(y, 0, count * sizeof(*y));
}

/* An SGD step from zero. */
void apply_scale(const struct optim_update *u, float *y, float factor, const float *x, size_t count)
{
	apply_clear(u, y, count);
	apply_sgd(&(struct optim_update){ .weight = y, .grad = x, .count = count, .gpu = u->gpu },
		  &(struct sgd_step){ .scale = factor, .lr = -1 });
}

double apply_sum_squares(const struct optim_update *u, const float *x, size_t count)
{
	uint32_t grid[] = { sum_blocks(count), 1, 1 };
	double parts[SUM_BLOCKS] = { 0 }, sum = 0;

	if (!u->gpu)
		return cpu_sum_squares(x, count);
	gpu_launch(u->gpu, GPU_squares, grid, SUM_THREADS,
		   &(struct squares_call){ .x = x, .sums = u->device_sums, .count = count });
	gpu_down(u->gpu, GPU_COMPUTE, parts, u->device_sums, grid[0] * sizeof(*parts));
	gpu_wait(u->gpu, GPU_COMPUTE);
	for (size_t i = 0; i < grid[0]; i++)
		sum += parts[i];
	return sum;
}

/* Replicas must stay equal whether or not their hosts have OpenBLAS. */
void apply_gemm(const struct optim_update *u, struct cpu_gemm gemm)
{
	gemm.pool = u->pool;
	gemm.alike = true;
	if (u->gpu)
		gpu_gemm(u->gpu, &(struct gpu_gemm){ .ta = gemm.ta,
						     .tb = gemm.tb,
						     .m = gemm.m,
						     .n = gemm.n,
						     .k = gemm.k,
						     .a = gemm.a,
						     .b = gemm.b,
						     .beta = gemm.beta,
						     .c = gemm.c });
	else
		cpu_gemm(&gemm);
}

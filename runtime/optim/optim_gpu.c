/* State of an optimizer on a GPU. */
#include "runtime/optim/optim_gpu.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "runtime/gpu/gpu.h"
#include "runtime/model/model.h"
#include "runtime/optim/optim.h"

enum { ALL_SUMS = OPTIM_SUMS + 1 }; /* those of `measure`, and the squares of the gradient */

struct optim_gpu {
	struct gpu *gpu;
	float *slot[OPTIM_SLOTS], *scratch;
	size_t count, pieces;
	double *sums, *sums_here; /* [pieces][ALL_SUMS][SUM_BLOCKS] */
};

struct optim_gpu *optim_gpu_new(struct gpu *gpu)
{
	struct optim_gpu *resident = xcalloc(1, sizeof(*resident));

	resident->gpu = gpu;
	return resident;
}

void optim_gpu_free(struct optim_gpu *resident)
{
	if (!resident)
		return;
	for (size_t i = 0; i < OPTIM_SLOTS; i++)
		gpu_free(resident->gpu, resident->slot[i]);
	gpu_free(resident->gpu, resident->scratch);
	gpu_free(resident->gpu, resident->sums);
	gpu_host_free(resident->gpu, resident->sums_here);
	free(resident);
}

int optim_gpu_reserve(struct optim_gpu *resident, size_t bytes, struct error *err)
{
	return gpu_alloc(resident->gpu, (void **)&resident->scratch, bytes, err);
}

static size_t sums_bytes(const struct optim_gpu *resident)
{
	return resident->pieces * ALL_SUMS * SUM_BLOCKS * sizeof(double);
}

int optim_gpu_move(struct optim_gpu *resident, float *const *slot, size_t count, size_t pieces,
		   struct error *err)
{
	size_t bytes = count * sizeof(float);

	resident->count = count;
	resident->pieces = pieces;
	for (size_t i = 0; i < OPTIM_SLOTS; i++) {
		if (!slot[i])
			continue;
		if (gpu_alloc(resident->gpu, (void **)&resident->slot[i], bytes, err) < 0)
			return -1;
		gpu_up(resident->gpu, GPU_COMPUTE, resident->slot[i], slot[i], bytes);
	}
	if (gpu_alloc(resident->gpu, (void **)&resident->sums, sums_bytes(resident), err) < 0)
		return -1;
	resident->sums_here = gpu_host_alloc(resident->gpu, sums_bytes(resident));
	gpu_clear(resident->gpu, resident->sums, sums_bytes(resident));
	gpu_wait(resident->gpu, GPU_COMPUTE);
	return gpu_check(resident->gpu, err);
}

void optim_gpu_fetch(struct optim_gpu *resident, float *const *slot)
{
	for (size_t i = 0; i < OPTIM_SLOTS; i++)
		if (slot[i])
			gpu_down(resident->gpu, GPU_COMPUTE, slot[i], resident->slot[i],
				 resident->count * sizeof(float));
	gpu_wait(resident->gpu, GPU_COMPUTE);
}

/* First of a sum's parts, one for each block. */
static size_t place_of_sum(size_t piece, size_t sum)
{
	return (piece * ALL_SUMS + sum) * SUM_BLOCKS;
}

void optim_gpu_update(const struct optim_gpu *resident, size_t i, size_t offset,
		      struct optim_update *update)
{
	for (size_t k = 0; k < OPTIM_SLOTS; k++)
		update->slot[k] = resident->slot[k] ? resident->slot[k] + offset : NULL;
	update->scratch = resident->scratch;
	update->gpu = resident->gpu;
	update->device_sums = resident->sums + place_of_sum(i, 0);
}

void optim_gpu_squares(const struct optim_gpu *resident, size_t i, const float *grad, size_t count)
{
	uint32_t grid[] = { sum_blocks(count), 1, 1 };

	gpu_launch(resident->gpu, GPU_squares, grid, SUM_THREADS,
		   &(struct squares_call){ .x = grad,
					   .sums = resident->sums + place_of_sum(i, OPTIM_SUMS),
					   .count = count });
}

void optim_gpu_wait(struct optim_gpu *resident)
{
	gpu_down(resident->gpu, GPU_COMPUTE, resident->sums_here, resident->sums,
		 sums_bytes(resident));
	gpu_wait(resident->gpu, GPU_COMPUTE);
}

double optim_gpu_sum(const struct optim_gpu *resident, size_t i, size_t sum)
{
	const double *part = resident->sums_here + place_of_sum(i, sum);
	double total = 0;

	for (size_t k = 0; k < SUM_BLOCKS; k++)
		total += part[k];
	return total;
}

void optim_gpu_follow(const struct optim_gpu *resident, float *weight, const float *grad,
		      const struct tensor *tensor)
{
	gpu_launch_each(resident->gpu, GPU_sgd, tensor->count,
			&(struct sgd_call){ .weight = weight,
					    .grad = grad,
					    .count = tensor->count,
					    .step = { .scale = 1, .lr = (float)tensor->rate } });
}

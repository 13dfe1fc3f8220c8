/* State of an optimizer on a GPU. */
#include "runtime/optim/optim_gpu.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_mirror.h"
#include "runtime/optim/optim_update.h"

enum { ALL_SUMS = OPTIM_SUMS + 1 }; /* those of `measure`, and the squares of the gradient */

struct optim_gpu {
	struct gpu *gpu;
	struct gpu_mirror slot[OPTIM_SLOTS]; /* zeroed: not used */
	float *scratch;
	size_t pieces;
	double *sums;	/* [pieces][ALL_SUMS][SUM_BLOCKS], followed by their totals */
	double *totals; /* [pieces][ALL_SUMS] on the host */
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
		gpu_free(resident->gpu, resident->slot[i].device);
	gpu_free(resident->gpu, resident->scratch);
	gpu_free(resident->gpu, resident->sums);
	gpu_host_free(resident->gpu, resident->totals);
	free(resident);
}

int optim_gpu_reserve(struct optim_gpu *resident, size_t bytes, struct error *err)
{
	return gpu_alloc(resident->gpu, (void **)&resident->scratch, bytes, err);
}

int optim_gpu_move(struct optim_gpu *resident, float *const *slot, size_t count, size_t pieces,
		   struct error *err)
{
	size_t totals = pieces * ALL_SUMS * sizeof(double), bytes = totals * (SUM_BLOCKS + 1);

	resident->pieces = pieces;
	for (size_t i = 0; i < OPTIM_SLOTS; i++) {
		struct gpu_mirror *mirror = &resident->slot[i];

		if (!slot[i])
			continue;
		*mirror = (struct gpu_mirror){
			.gpu = resident->gpu, .host = slot[i], .count = count, .end = count
		};
		if (gpu_alloc(mirror->gpu, (void **)&mirror->device, count * sizeof(float), err) <
		    0)
			return -1;
	}
	if (gpu_alloc(resident->gpu, (void **)&resident->sums, bytes, err) < 0)
		return -1;
	resident->totals = gpu_host_alloc(resident->gpu, totals);
	gpu_clear(resident->gpu, resident->sums, bytes);
	gpu_wait(resident->gpu, GPU_COMPUTE);
	return gpu_check(resident->gpu, err);
}

void optim_gpu_borrow(struct optim_gpu *resident, size_t offset, size_t count, bool writes)
{
	for (size_t i = 0; i < OPTIM_SLOTS; i++)
		if (resident->slot[i].host)
			gpu_mirror_borrow(&resident->slot[i], offset, count, writes);
}

void optim_gpu_begin(struct optim_gpu *resident)
{
	for (size_t i = 0; i < OPTIM_SLOTS; i++) {
		gpu_mirror_upload(&resident->slot[i]);
		gpu_mirror_changed(&resident->slot[i]);
	}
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
		update->slot[k] = resident->slot[k].host ? resident->slot[k].device + offset : NULL;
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
	struct totals_call call = { .sums = resident->sums,
				    .totals = resident->sums + place_of_sum(resident->pieces, 0),
				    .count = resident->pieces * ALL_SUMS };

	gpu_launch_each(resident->gpu, GPU_totals, call.count, &call);
	gpu_down(resident->gpu, GPU_COMPUTE, resident->totals, call.totals,
		 call.count * sizeof(double));
	gpu_wait(resident->gpu, GPU_COMPUTE);
}

double optim_gpu_sum(const struct optim_gpu *resident, size_t i, size_t sum)
{
	return resident->totals[i * ALL_SUMS + sum];
}

void optim_gpu_follow(const struct optim_gpu *resident, float *weight, const float *grad,
		      size_t count, float rate)
{
	gpu_launch_each(resident->gpu, GPU_sgd, count,
			&(struct sgd_call){ .weight = weight,
					    .grad = grad,
					    .count = count,
					    .step = { .scale = 1, .lr = rate } });
}

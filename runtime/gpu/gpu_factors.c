/* Factors of matrix products, rounded to bfloat16. */
#include "runtime/gpu/gpu_factors.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/gpu/gpu.h"

/* Memory for a rounded copy. Outgrown buffers are kept, as captured graphs may use them. */
struct room {
	struct room *smaller;
	void *at;
	size_t bytes;
};

struct gpu_factors {
	struct gpu *gpu;
	struct room *room[GPU_FACTORS]; /* the largest */
};

struct gpu_factors *gpu_factors_new(struct gpu *gpu)
{
	struct gpu_factors *factors = xcalloc(1, sizeof(*factors));

	factors->gpu = gpu;
	return factors;
}

void gpu_factors_free(struct gpu_factors *factors)
{
	for (int i = 0; factors && i < GPU_FACTORS; i++)
		while (factors->room[i]) {
			struct room *room = factors->room[i];

			factors->room[i] = room->smaller;
			gpu_free(factors->gpu, room->at);
			free(room);
		}
	free(factors);
}

/* Grows at least twofold, so that the outgrown buffers together are smaller than the largest. */
static void *room_for(struct gpu_factors *factors, enum gpu_factor which, size_t bytes)
{
	struct room *last = factors->room[which], *room;
	struct error err;

	if (last && last->bytes >= bytes)
		return last->at;
	room = xcalloc(1, sizeof(*room));
	room->smaller = last;
	room->bytes = last && 2 * last->bytes > bytes ? 2 * last->bytes : bytes;
	if (gpu_alloc(factors->gpu, &room->at, room->bytes, &err) < 0) {
		gpu_fail(factors->gpu);
		free(room);
		return NULL;
	}
	factors->room[which] = room;
	return room->at;
}

const void *gpu_factors_round(struct gpu_factors *factors, enum gpu_factor which, const float *x,
			      size_t rows, size_t count, size_t *step)
{
	/* cuBLAS is fastest with rows that begin at multiples of 16 bytes */
	enum { ALIGN = 8, WARP = 32, MOST_THREADS = 256, MOST_ROWS = 65535 };
	size_t row = (count + ALIGN - 1) / ALIGN * ALIGN, pairs = row / 2;
	void *to = room_for(factors, which, rows * row * sizeof(uint16_t));
	uint32_t threads =
		pairs < MOST_THREADS ? (uint32_t)(pairs + WARP - 1) / WARP * WARP : MOST_THREADS;
	uint32_t grid[] = { (uint32_t)((pairs + MOST_THREADS - 1) / MOST_THREADS),
			    (uint32_t)(rows < MOST_ROWS ? rows : MOST_ROWS), 1 };

	if (to)
		gpu_launch(factors->gpu, GPU_round, grid, threads,
			   &(struct round_call){ .to = to,
						 .from = x,
						 .step = *step,
						 .rows = rows,
						 .count = (uint32_t)count,
						 .pairs = (uint32_t)pairs });
	*step = row;
	return to;
}

/* Operations on device arrays of float32 or bfloat16. */
#include "runtime/gpu/gpu_array.h"

void gpu_launch_quads(struct gpu *gpu, enum gpu_kernel kernel, uint64_t count, const void *call)
{
	gpu_launch_each(gpu, kernel, (count + GPU_QUAD - 1) / GPU_QUAD, call);
}

void gpu_convert(struct gpu *gpu, struct gpu_array to, struct gpu_array from, uint64_t count)
{
	if (to.bf16 == from.bf16)
		gpu_copy(gpu, to.at, from.at, count * gpu_element_bytes(to.bf16));
	else
		gpu_launch_quads(
			gpu, GPU_map, count,
			&(struct map_call){
				.y = to, .x = from, .count = count, .function = MAP_IDENTITY });
}

void gpu_relu_backward(struct gpu *gpu, struct gpu_array dy, struct gpu_array y, uint64_t count)
{
	gpu_launch_quads(
		gpu, GPU_map_backward, count,
		&(struct map_backward_call){
			.dx = dy, .x = y, .dy = dy, .count = count, .function = MAP_RELU });
}

static uint32_t column_blocks(const struct sum_rows_call *call)
{
	return (call->count + SUM_ROWS_COLUMNS - 1) / SUM_ROWS_COLUMNS;
}

static void sum_in_parts(struct gpu *gpu, struct sum_rows_call call, uint32_t parts)
{
	call.stride = call.stride ? call.stride : call.count;
	gpu_launch(gpu, GPU_sum_rows, (uint32_t[]){ column_blocks(&call), parts, 1 },
		   SUM_ROWS_THREADS, &call);
}

/* Tall matrices are summed in two stages, so that all multiprocessors have work. The order of
 * additions depends only on the shape. */
void gpu_sum_rows(struct gpu *gpu, struct sum_rows_call call)
{
	enum { PART_ROWS = 64, LEAST_PARTS = 4, MOST_BLOCKS = 1024 };
	uint32_t parts = call.rows / PART_ROWS, most = MOST_BLOCKS / column_blocks(&call);
	struct sum_rows_call first = call, second = {
		.sum = call.sum, .weighted = call.weighted, .count = call.count, .add = call.add
	};

	_Static_assert(2 * MOST_BLOCKS * SUM_ROWS_COLUMNS * sizeof(float) <= GPU_WORKSPACE,
		       "partial sums must fit in the workspace");
	second.rows = parts < most ? parts : most;
	if (second.rows < LEAST_PARTS) {
		sum_in_parts(gpu, call, 1);
		return;
	}
	first.add = false;
	first.sum = gpu_workspace(gpu);
	first.weighted = call.weighted ? first.sum + second.rows * call.count : NULL;
	sum_in_parts(gpu, first, second.rows);
	second.x.at = first.sum;
	second.input.at = first.weighted;
	sum_in_parts(gpu, second, 1);
}

void gpu_cross_entropy(struct gpu *gpu, size_t rows, const struct cross_entropy_call *call)
{
	enum { WARP = 32, MOST_THREADS = 1024, LEAST_PER_THREAD = 16 };
	uint32_t threads = WARP;

	while (threads < MOST_THREADS && 2 * threads * LEAST_PER_THREAD <= call->outputs)
		threads *= 2;
	gpu_launch(gpu, GPU_cross_entropy, (uint32_t[]){ (uint32_t)rows, 1, 1 }, threads, call);
}

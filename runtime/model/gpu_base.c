/* Uploads a frozen base, and computes with its matrices. */
#include "runtime/model/gpu_base.h"

#include <assert.h>
#include <stdint.h>

#include "lib/base/slice.h"
#include "lib/checkpoint/safetensors.h"
#include "runtime/gpu/gpu_array.h"
#include "runtime/model/node.h"

enum { ARRAY_ALIGNMENT = 256 };

size_t gpu_base_bytes(const struct model *model, const struct safetensors *file, bool int8)
{
	size_t bytes = 0, largest = 0;

	for (size_t i = 0; i < model->frozen_count; i++) {
		const struct safetensor *stored = safetensors_find(file, model->frozen[i].name);
		size_t count = model->frozen[i].count, floats = count * sizeof(float);

		if (stored->rank < 2)
			bytes += floats;
		else
			bytes += int8 ? count + floats / STORED_GROUP
				      : count * (safetensor_size(stored) / stored->count);
		largest = floats > largest ? floats : largest;
	}
	return bytes + (largest < GPU_PANEL_BYTES ? largest : GPU_PANEL_BYTES);
}

/* Elements between the rows of a panel. */
static size_t panel_stride(const struct stored *matrix)
{
	return slice_round_up(matrix->columns, GPU_ALIGNMENT);
}

/* A block of device memory that is being filled, or only measured if `at` is NULL. */
struct block {
	struct gpu *gpu;
	unsigned char *at;
	size_t bytes;
};

static void *append(struct block *block, const void *from, size_t bytes)
{
	unsigned char *to = block->at ? block->at + block->bytes : NULL;

	if (to && from)
		gpu_up(block->gpu, GPU_COMPUTE, to, from, bytes);
	block->bytes += slice_round_up(bytes, ARRAY_ALIGNMENT);
	return to;
}

static void append_matrix(struct block *block, struct stored *copy, const struct stored *matrix)
{
	static const size_t sizes[] = {
		[STORED_F32] = 4, [STORED_BF16] = 2, [STORED_F16] = 2, [STORED_INT8] = 1
	};
	size_t groups = matrix->rows * slice_pieces(matrix->columns, STORED_GROUP);

	assert(matrix->bytes); /* see base_attach */
	*copy = *matrix;
	copy->bytes =
		append(block, matrix->bytes, matrix->rows * matrix->columns * sizes[matrix->type]);
	if (matrix->type == STORED_INT8)
		copy->scales = append(block, matrix->scales, groups * sizeof(float));
}

/* The panel comes last. */
static void append_base(struct block *block, struct model *model, size_t panel_bytes)
{
	size_t size = gpu_element_bytes(gpu_precision(block->gpu) == GPU_BF16), most = 0;
	void *panel;

	for (size_t i = 0; i < model->frozen_count; i++) {
		struct base_tensor *tensor = &model->base[i];
		size_t row_bytes = panel_stride(&tensor->stored) * size, rows;

		if (!tensor->mapped) {
			tensor->on_gpu.floats = append(block, tensor->floats,
						       model->frozen[i].count * sizeof(float));
			continue;
		}
		append_matrix(block, &tensor->on_gpu.stored, &tensor->stored);
		rows = slice_round_up(slice_pieces(panel_bytes, row_bytes), GPU_ALIGNMENT);
		rows = rows < tensor->stored.rows ? rows : tensor->stored.rows;
		tensor->on_gpu.panel_rows = rows;
		most = rows * row_bytes > most ? rows * row_bytes : most;
	}
	panel = append(block, NULL, most);
	for (size_t i = 0; i < model->frozen_count; i++)
		model->base[i].on_gpu.panel = panel;
}

int gpu_base_upload(struct model *model, size_t panel_bytes, struct error *err)
{
	struct gpu *gpu = model->env.gpu;
	struct block measured = { .gpu = gpu };

	assert(model->resident && !model->gpu_base);
	append_base(&measured, model, panel_bytes);
	if (gpu_alloc(gpu, &model->gpu_base, measured.bytes, err) < 0)
		return -1;
	append_base(&(struct block){ .gpu = gpu, .at = model->gpu_base }, model, panel_bytes);
	gpu_wait(gpu, GPU_COMPUTE);
	return gpu_check(gpu, err);
}

/* Completes `call` with the matrix, and runs it. */
static void gather(struct gpu *gpu, const struct stored *matrix, struct gather_call call)
{
	call.from = matrix->bytes;
	call.scales = matrix->scales;
	call.type = matrix->type;
	call.columns = (uint32_t)matrix->columns;
	gpu_launch_each(gpu, GPU_gather, call.rows * slice_pieces(matrix->columns, GPU_QUAD),
			&call);
}

void gpu_base_gather(struct gpu *gpu, const struct stored *matrix, const float *tokens,
		     size_t count, float *out)
{
	gather(gpu, matrix,
	       (struct gather_call){ .to = gpu_array(out, false),
				     .tokens = tokens,
				     .rows = count,
				     .stride = (uint32_t)matrix->columns });
}

/* The stored rows of B are either columns of the product, or terms of its sums. */
static void multiply_panel(struct gpu *gpu, const struct gpu_frozen *frozen, struct gpu_gemm g,
			   size_t first)
{
	size_t left = frozen->stored.rows - first;
	size_t rows = left < frozen->panel_rows ? left : frozen->panel_rows;

	g.b = frozen->panel;
	g.ldb = panel_stride(&frozen->stored);
	gather(gpu, &frozen->stored,
	       (struct gather_call){ .to = gpu_array(g.b, g.b_bf16),
				     .first = first,
				     .rows = rows,
				     .stride = (uint32_t)g.ldb });
	if (g.tb) {
		g.n = rows;
		g.c = (char *)g.c + first * gpu_element_bytes(g.c_bf16);
		g.bias = g.bias ? g.bias + first : NULL;
	} else {
		g.k = rows;
		g.a = (const char *)g.a + first * gpu_element_bytes(g.a_bf16);
		g.beta = first > 0 ? 1 : g.beta;
		g.bias = rows == left ? g.bias : NULL;
		g.relu = rows == left && g.relu;
	}
	gpu_gemm(gpu, &g);
}

void gpu_base_gemm(struct gpu *gpu, const struct stored *matrix, const struct gpu_gemm *gemm)
{
	const struct gpu_frozen *frozen = (const struct gpu_frozen *)matrix;
	struct gpu_gemm g = *gemm;

	assert(!g.ta && !g.bias_bf16);
	g.tb = g.tb != matrix->transposed;
	g.b_bf16 = gpu_precision(gpu) == GPU_BF16;
	if (matrix->type == (g.b_bf16 ? STORED_BF16 : STORED_F32) &&
	    matrix->columns % GPU_ALIGNMENT == 0) {
		g.b = matrix->bytes;
		gpu_gemm(gpu, &g);
		return;
	}
	g.lda = g.lda ? g.lda : g.k;
	g.ldc = g.ldc ? g.ldc : g.n;
	if (g.addend && frozen->panel_rows < matrix->rows) {
		gpu_copy(gpu, g.c, g.addend, g.m * g.n * sizeof(float));
		g.addend = NULL;
		g.beta = 1;
	}
	for (size_t first = 0; first < matrix->rows; first += frozen->panel_rows)
		multiply_panel(gpu, frozen, g, first);
}

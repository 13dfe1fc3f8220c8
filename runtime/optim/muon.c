/*
 * Muon: Nesterov momentum, orthogonalised by a Newton-Schulz iteration, for hidden weight matrices
 * (Jordan et al., "Muon: an optimizer for hidden layers in neural networks", 2024), and AdamW for
 * all other tensors. Updates are scaled to the size of AdamW's (Liu et al., "Muon is scalable for
 * LLM training", arXiv 2502.16982, equation 4).
 */
#include <math.h>
#include <string.h>

#include "runtime/device/cpu.h"
#include "runtime/device/denormal.h"
#include "runtime/device/kernels.h"
#include "runtime/gpu/gpu.h"
#include "runtime/optim/adam.h"
#include "runtime/optim/optim.h"
#include "runtime/optim/sgd.h"

enum { ITERATIONS = 5 };

struct muon_params {
	struct adam_params adam; /* must be first */
	double momentum;
};

static const struct opt options[] = {
	ADAM_OPTIONS("0.001", "1e-8", "0.01",
		     "decoupled weight decay: each step shrinks the weights by lr * weight_decay"),
	{ "momentum", OPT_REAL, offsetof(struct muon_params, momentum), "0.9",
	  "Nesterov momentum of the hidden weight matrices", .min = 0, .max = 0.999999 },
	{ 0 }
};

static void apply_clear(const struct optim_update *u, float *y, size_t count)
{
	if (u->gpu)
		gpu_clear(u->gpu, y, count * sizeof(*y));
	else
		memset(y, 0, count * sizeof(*y));
}

/* y = factor * x, as an SGD step from zero; the arrays must not overlap. */
static void apply_scale(const struct optim_update *u, float *y, float factor, const float *x,
			size_t count)
{
	apply_clear(u, y, count);
	sgd_apply(&(struct optim_update){ .weight = y, .grad = x, .count = count, .gpu = u->gpu },
		  &(struct sgd_step){ .scale = factor, .lr = -1 });
}

/* Waits for the GPU, and overwrites u->device_sums. */
static double apply_sum_squares(const struct optim_update *u, const float *x, size_t count)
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
static void apply_gemm(const struct optim_update *u, struct cpu_gemm gemm)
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

static size_t gram_side(size_t rows, size_t columns)
{
	return rows < columns ? rows : columns;
}

/* Two matrices and three Gram matrices. */
static size_t muon_scratch(size_t rows, size_t columns)
{
	size_t side = gram_side(rows, columns);

	return 2 * rows * columns + 3 * side * side;
}

/*
 * Y = a X + (b A + c A^2) X, where A = X X^T. A tall X is multiplied from the right instead, with
 * the smaller A = X^T X. The coefficients move all singular values quickly to between 0.7 and 1.2.
 */
static void newton_schulz(const struct optim_update *u, float *y, const float *x)
{
	const float a = 3.4445f, b = -4.7750f, c = 2.0315f;
	size_t rows = u->rows, columns = u->count / rows, n = gram_side(rows, columns);
	float *gram = u->scratch + 2 * u->count, *scaled = gram + n * n, *sum = scaled + n * n;
	bool tall = rows > columns;

	apply_gemm(u, (struct cpu_gemm){ .ta = tall,
					 .tb = !tall,
					 .m = n,
					 .n = n,
					 .k = u->count / n,
					 .a = x,
					 .b = x,
					 .c = gram });
	apply_scale(u, sum, b, gram, n * n);
	apply_scale(u, scaled, c, gram, n * n);
	apply_gemm(u,
		   (struct cpu_gemm){
			   .m = n, .n = n, .k = n, .a = scaled, .b = gram, .beta = 1, .c = sum });
	apply_scale(u, y, a, x, u->count);
	apply_gemm(u, (struct cpu_gemm){ .m = rows,
					 .n = columns,
					 .k = n,
					 .a = tall ? x : sum,
					 .b = tall ? sum : x,
					 .beta = 1,
					 .c = y });
}

/* velocity = momentum * velocity + gradient; direction = gradient + momentum * velocity. Only this
 * part flushes denormals: the other threads of a GEMM would not, and results would differ. */
static void find_direction(const struct optim_update *u, float momentum, float *direction)
{
	struct optim_update from_zero = *u;
	unsigned before = denormal_flush();

	from_zero.weight = direction;
	apply_clear(u, direction, u->count);
	sgd_apply(&from_zero, &(struct sgd_step){ .scale = u->scale,
						  .lr = -1,
						  .momentum = momentum,
						  .rest = 1,
						  .of_gradient = 1,
						  .of_velocity = momentum });
	denormal_restore(before);
}

static void muon_update_matrix(const void *params, const struct optim_update *u)
{
	const struct muon_params *muon = params;
	float *x[] = { u->scratch, u->scratch + u->count };
	size_t longer = u->count / gram_side(u->rows, u->count / u->rows);
	struct optim_update last = *u;
	double norm;

	find_direction(u, (float)muon->momentum, x[1]);
	norm = sqrt(apply_sum_squares(u, x[1], u->count));
	apply_scale(u, x[0], (float)(1 / (norm + 1e-7)), x[1], u->count);
	for (size_t i = 0; i < ITERATIONS; i++)
		newton_schulz(u, x[(i + 1) % 2], x[i % 2]);
	last.grad = x[ITERATIONS % 2];
	sgd_apply(&last, &(struct sgd_step){ .scale = (float)(0.2 * sqrt((double)longer)),
					     .decay = (float)(u->decays * muon->adam.weight_decay),
					     .lr = (float)u->lr });
}

const struct optimizer optimizer_muon = {
	.entry = { .name = "muon",
		   .summary = "orthogonalised momentum for hidden weight matrices, AdamW elsewhere",
		   .options = options,
		   .params_size = sizeof(struct muon_params) },
	.slot_names = { "exp_avg", "exp_avg_sq" },
	.update = adamw_update,
	.update_matrix = muon_update_matrix,
	.scratch = muon_scratch,
};

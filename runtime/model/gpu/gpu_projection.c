/* The matrix products of layers on a GPU; see projection.c. */
#include "runtime/model/gpu/gpu_projection.h"

#include "runtime/model/gpu_base.h"

static const struct shape *shape_of(const struct projection *p, size_t i)
{
	return &p->call->plan->tensor[i].shape;
}

static bool accumulates(const struct projection *p)
{
	return p->accumulate || p->call->accumulate;
}

/* Runs `gemm` with the layer's matrix i as B: c = a W^T with gemm.tb, else c = a W. */
static void multiply_by(const struct projection *p, size_t i, struct gpu_gemm gemm,
			struct gpu_array a, struct gpu_array c)
{
	const struct layer_call *call = p->call;
	const uint16_t *rounded = call->rounded ? call->rounded[i] : NULL;
	size_t outputs = shape_of(p, i)->dim[0], inputs = shape_of(p, i)->dim[1];

	gemm.m = p->rows;
	gemm.n = gemm.tb ? outputs : inputs;
	gemm.k = gemm.tb ? inputs : outputs;
	gemm.a = a.at;
	gemm.a_bf16 = a.bf16;
	gemm.c = c.at;
	gemm.c_bf16 = c.bf16;
	if (call->plan->tensor[i].frozen) {
		gpu_base_gemm(call->gpu, call->stored[i], &gemm);
		return;
	}
	/* If the rows of the cached bfloat16 copy are misaligned, gpu_gemm makes an aligned one. */
	gemm.b_bf16 =
		rounded && ((uintptr_t)rounded / sizeof(*rounded) | inputs) % GPU_ALIGNMENT == 0;
	gemm.b = gemm.b_bf16 ? (const void *)rounded : call->weight[i];
	gpu_gemm(call->gpu, &gemm);
}

/* Multiplies x by the adapter's matrix i and by alpha / rank. Returns the result, [rows][rank]. */
static struct gpu_array reduce_by(const struct projection *p, size_t i, struct gpu_gemm gemm,
				  struct gpu_array x)
{
	const struct layer_plan *plan = p->call->plan;
	struct gpu_array low = gpu_array((char *)p->call->temp + plan->adapter_temp, false);
	uint64_t count = p->rows * shape_of(p, plan->tensor[p->weight].adapter)->dim[0];

	multiply_by(p, i, gemm, x, low);
	gpu_launch_each(
		p->call->gpu, GPU_scale, count,
		&(struct scale_call){ .x = low.at, .count = count, .factor = plan->adapter_scale });
	return low;
}

/* The adapter's small term comes first, so that it loses little if the result is bfloat16. */
void gpu_project(struct projection p, struct gpu_array in, struct gpu_array out,
		 const float *residual)
{
	const struct layer_call *call = p.call;
	size_t a = call->plan->tensor[p.weight].adapter;
	struct gpu_gemm gemm = { .tb = true, .ldc = p.out_step, .addend = residual };

	if (a) {
		multiply_by(&p, a + 1, gemm, reduce_by(&p, a, (struct gpu_gemm){ .tb = true }, in),
			    out);
		gemm.addend = NULL;
		gemm.beta = 1;
	}
	gemm.relu = p.relu;
	if (projection_adds_bias(&p)) {
		gemm.bias = call->weight[p.bias];
		gemm.bias_bf16 = call->rounded ? call->rounded[p.bias] : NULL;
	}
	multiply_by(&p, p.weight, gemm, in, out);
}

/* The gradient of the layer's matrix i, which maps x to y: dy^T x. */
static void matrix_gradient(const struct projection *p, size_t i, struct gpu_array x,
			    struct gpu_array dy, size_t dy_step)
{
	gpu_gemm(p->call->gpu, &(struct gpu_gemm){ .ta = true,
						   .m = shape_of(p, i)->dim[0],
						   .n = shape_of(p, i)->dim[1],
						   .k = p->rows,
						   .a = dy.at,
						   .a_bf16 = dy.bf16,
						   .lda = dy_step,
						   .b = x.at,
						   .b_bf16 = x.bf16,
						   .beta = accumulates(p) ? 1 : 0,
						   .c = p->call->grad[i] });
}

void gpu_project_bias(struct projection p, struct gpu_array dout)
{
	const struct layer_call *call = p.call;

	if (p.bias != PROJECTION_NO_BIAS && call->grad[p.bias])
		gpu_sum_rows(call->gpu, (struct sum_rows_call){
						.x = dout,
						.sum = call->grad[p.bias],
						.stride = p.out_step,
						.rows = (uint32_t)p.rows,
						.count = (uint32_t)shape_of(&p, p.bias)->dim[0],
						.add = accumulates(&p) });
}

void gpu_project_back(struct projection p, struct gpu_array in, struct gpu_array dout,
		      struct gpu_array din)
{
	size_t a = p.call->plan->tensor[p.weight].adapter;
	struct gpu_gemm gemm = { .lda = p.out_step, .beta = p.adds_din ? 1 : 0 };

	if (p.call->grad[p.weight])
		matrix_gradient(&p, p.weight, in, dout, p.out_step);
	gpu_project_bias(p, dout);
	if (a) {
		struct gpu_array low = reduce_by(&p, a, (struct gpu_gemm){ .tb = true }, in);

		matrix_gradient(&p, a + 1, low, dout, p.out_step);
		low = reduce_by(&p, a + 1, (struct gpu_gemm){ .lda = p.out_step }, dout);
		matrix_gradient(&p, a, in, low, 0);
		if (din.at)
			multiply_by(&p, a, (struct gpu_gemm){ .beta = gemm.beta }, low, din);
		gemm.beta = 1;
	}
	if (din.at)
		multiply_by(&p, p.weight, gemm, dout, din);
}

void gpu_projection_forward(struct projection projection, const float *in, float *out)
{
	gpu_project(projection, gpu_array(in, false), gpu_array(out, false), NULL);
}

void gpu_projection_backward(struct projection projection, const float *in, const float *dout,
			     float *din)
{
	gpu_project_back(projection, gpu_array(in, false), gpu_array(dout, false),
			 gpu_array(din, false));
}

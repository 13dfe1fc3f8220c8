/* The matrix products of layers on a GPU; see projection.c. */
#include "runtime/model/gpu/gpu_projection.h"

static const struct shape *shape_of(const struct layer_call *call, size_t i)
{
	return &call->plan->tensor[i].shape;
}

static bool accumulates(const struct projection *p)
{
	return p->accumulate || p->call->accumulate;
}

/* Prefers the cached bfloat16 copy. If its rows are misaligned, gpu_gemm makes an aligned one. */
static struct gpu_array weight_of(const struct layer_call *call, size_t i)
{
	const uint16_t *rounded = call->rounded ? call->rounded[i] : NULL;
	size_t inputs = shape_of(call, i)->dim[1];

	if (rounded && ((uintptr_t)rounded / sizeof(*rounded) | inputs) % GPU_ALIGNMENT == 0)
		return gpu_array(rounded, true);
	return gpu_array(call->weight[i], false);
}

static void multiply(struct gpu *gpu, struct gpu_gemm gemm, struct gpu_array a, struct gpu_array b,
		     struct gpu_array c)
{
	gemm.a = a.at;
	gemm.b = b.at;
	gemm.c = c.at;
	gemm.a_bf16 = a.bf16;
	gemm.b_bf16 = b.bf16;
	gemm.c_bf16 = c.bf16;
	gpu_gemm(gpu, &gemm);
}

void gpu_project(const struct projection *p, struct gpu_array in, struct gpu_array out,
		 const float *residual)
{
	const struct layer_call *call = p->call;
	const struct shape *shape = shape_of(call, p->weight);
	struct gpu_gemm gemm = { .tb = true,
				 .relu = p->relu,
				 .m = p->rows,
				 .n = shape->dim[0],
				 .k = shape->dim[1],
				 .ldc = p->out_step,
				 .addend = residual };

	if (p->bias != PROJECTION_NO_BIAS) {
		gemm.bias = call->weight[p->bias];
		gemm.bias_bf16 = call->rounded ? call->rounded[p->bias] : NULL;
	}
	multiply(call->gpu, gemm, in, weight_of(call, p->weight), out);
}

void gpu_project_bias(const struct projection *p, struct gpu_array dout)
{
	const struct layer_call *call = p->call;

	if (p->bias != PROJECTION_NO_BIAS && call->grad[p->bias])
		gpu_sum_rows(call->gpu, (struct sum_rows_call){
						.x = dout,
						.sum = call->grad[p->bias],
						.stride = p->out_step,
						.rows = (uint32_t)p->rows,
						.count = (uint32_t)shape_of(call, p->bias)->dim[0],
						.add = accumulates(p) });
}

/* dW = dy^T x, db = the sum of dy over rows, dx = dy W */
void gpu_project_back(const struct projection *p, struct gpu_array in, struct gpu_array dout,
		      struct gpu_array din)
{
	const struct layer_call *call = p->call;
	const struct shape *shape = shape_of(call, p->weight);
	const struct gpu_gemm dw = { .ta = true,
				     .m = shape->dim[0],
				     .n = shape->dim[1],
				     .k = p->rows,
				     .lda = p->out_step,
				     .beta = accumulates(p) ? 1 : 0 };
	const struct gpu_gemm dx = { .m = p->rows,
				     .n = shape->dim[1],
				     .k = shape->dim[0],
				     .lda = p->out_step,
				     .beta = p->adds_din ? 1 : 0 };

	multiply(call->gpu, dw, dout, in, gpu_array(call->grad[p->weight], false));
	gpu_project_bias(p, dout);
	if (din.at)
		multiply(call->gpu, dx, dout, weight_of(call, p->weight), din);
}

void gpu_projection_forward(const struct projection *projection, const float *in, float *out)
{
	gpu_project(projection, gpu_array(in, false), gpu_array(out, false), NULL);
}

void gpu_projection_backward(const struct projection *projection, const float *in,
			     const float *dout, float *din)
{
	gpu_project_back(projection, gpu_array(in, false), gpu_array(dout, false),
			 gpu_array(din, false));
}

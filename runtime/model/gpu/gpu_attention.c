/* Multi-head self-attention on a GPU; see layer_attention.c. */
#include <math.h>

#include "runtime/gpu/gpu.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/layer_params.h"

enum { ATTN_WEIGHT, PROJ_WEIGHT, ATTN_BIAS, PROJ_BIAS };

/* Blocks of a backward pass read what others would overwrite, so that gradients need memory of
 * their own: temp has dy, dqkv and dots. */
static void plan_attention(const void *params, const struct shape *input,
			   const struct model_env *env, struct layer_plan *plan)
{
	const struct attention_params *p = params;
	size_t rows = env->max_batch * input->dim[0];

	plan->workspace_bytes = 0;
	plan->temp_bytes = rows * (4 * input->dim[1] + p->heads) * sizeof(float);
}

static struct attention_call heads_of(const struct layer_call *call)
{
	const struct attention_params *params = call->params;
	size_t positions = call->input->dim[0], width = call->input->dim[1];
	size_t rows = call->batch * positions;
	float *scratch = call->scratch, *temp = call->temp;

	return (struct attention_call){ .qkv = scratch,
					.y = scratch + rows * 3 * width,
					.norm = scratch + rows * 4 * width,
					.dy = temp,
					.dqkv = temp + rows * width,
					.dots = temp + rows * 4 * width,
					.samples = (uint32_t)call->batch,
					.positions = (uint32_t)positions,
					.heads = (uint32_t)params->heads,
					.width = (uint32_t)(width / params->heads),
					.causal = params->causal,
					.scale = 1 / sqrtf((float)(width / params->heads)) };
}

/* `parts`: results of the kernel for each block of positions. */
static void run_heads(const struct layer_call *call, enum gpu_kernel kernel, uint32_t parts,
		      const struct attention_call *heads)
{
	uint32_t tiles = (heads->positions + ATTENTION_TILE - 1) / ATTENTION_TILE;
	uint32_t grid[] = { heads->samples * heads->heads * tiles,
			    (heads->width + ATTENTION_WIDTH - 1) / ATTENTION_WIDTH, parts };

	gpu_launch(call->gpu, kernel, grid, ATTENTION_THREADS, heads);
}

/* out = in W^T + b */
static void project(const struct layer_call *call, size_t which, const float *in, float *out,
		    size_t outputs)
{
	const struct attention_params *params = call->params;

	gpu_gemm(call->gpu,
		 &(struct gpu_gemm){ .tb = true,
				     .m = call->batch * call->input->dim[0],
				     .n = outputs,
				     .k = call->input->dim[1],
				     .a = in,
				     .b = call->weight[which],
				     .bias = params->bias ? call->weight[which + ATTN_BIAS] : NULL,
				     .c = out });
}

/* dW = dy^T x, db = the sum of dy over rows, dx = dy W */
static void project_back(const struct layer_call *call, size_t which, const float *in,
			 const float *dout, size_t outputs, float *din)
{
	const struct attention_params *params = call->params;
	size_t rows = call->batch * call->input->dim[0], inputs = call->input->dim[1];

	gpu_gemm(call->gpu, &(struct gpu_gemm){ .ta = true,
						.m = outputs,
						.n = inputs,
						.k = rows,
						.a = dout,
						.b = in,
						.c = call->grad[which] });
	if (params->bias)
		gpu_sum_rows(call->gpu, call->grad[which + ATTN_BIAS], dout, rows, outputs);
	if (din)
		gpu_gemm(call->gpu, &(struct gpu_gemm){ .m = rows,
							.n = inputs,
							.k = outputs,
							.a = dout,
							.b = call->weight[which],
							.c = din });
}

static void attention_forward(const struct layer_call *call, const float *in, float *out)
{
	struct attention_call heads = heads_of(call);
	size_t width = call->input->dim[1];

	project(call, ATTN_WEIGHT, in, heads.qkv, 3 * width);
	run_heads(call, GPU_attention, 1, &heads);
	project(call, PROJ_WEIGHT, heads.y, out, width);
}

static void attention_backward(const struct layer_call *call, const float *in, const float *out,
			       float *dout, float *din)
{
	struct attention_call heads = heads_of(call);
	size_t width = call->input->dim[1];
	uint64_t dots = (uint64_t)heads.samples * heads.positions * heads.heads;

	(void)out;
	project_back(call, PROJ_WEIGHT, heads.y, dout, width, heads.dy);
	gpu_launch_warps(call->gpu, GPU_attention_dots, dots, &heads);
	run_heads(call, GPU_attention_backward, 3, &heads);
	project_back(call, ATTN_WEIGHT, in, heads.dqkv, 3 * width, din);
}

const struct gpu_layer gpu_layer_attention = { .name = "attention",
					       .plan = plan_attention,
					       .forward = attention_forward,
					       .backward = attention_backward };

/* Multi-head self-attention on a GPU; see layer_attention.c. */
#include "runtime/gpu/gpu_heads.h"
#include "runtime/model/gpu/gpu_projection.h"
#include "runtime/model/layer_params.h"

enum { ATTN_WEIGHT, PROJ_WEIGHT, ATTN_BIAS, PROJ_BIAS };

static struct gpu_heads plan_heads(const struct gpu *gpu, const struct attention_params *params,
				   const struct layer_plan *plan, const struct shape *input,
				   size_t samples, bool forward_only)
{
	struct gpu_heads heads = { .samples = samples,
				   .positions = input->dim[0],
				   .heads = projection_share(plan, params->heads),
				   .width = input->dim[1] / params->heads,
				   .causal = params->causal,
				   .bf16 = gpu_precision(gpu) == GPU_BF16 };

	gpu_heads_plan(&heads, forward_only);
	return heads;
}

/* Size of y or dy for one sample; qkv and dqkv are three times as large. */
static size_t sample_bytes(const struct gpu_heads *heads)
{
	return heads->positions * heads->heads * heads->width * (heads->bf16 ? 2 : 4);
}

/* Scratch holds qkv and y. Temp holds the memory of gpu_heads, then dqkv and dy. */
static void plan_attention(const void *params, const struct shape *input,
			   const struct model_env *env, struct layer_plan *plan)
{
	struct gpu_heads heads =
		plan_heads(env->gpu, params, plan, input, env->max_batch, env->forward_only);

	plan->workspace_bytes = 0;
	plan->scratch_bytes = 4 * sample_bytes(&heads);
	plan->kept_bytes = gpu_heads_kept_bytes(&heads);
	plan->temp_bytes =
		(env->masked ? gpu_heads_most_temp_bytes : gpu_heads_temp_bytes)(&heads) +
		env->max_batch * plan->scratch_bytes;
}

static struct gpu_heads heads_of(const struct layer_call *call)
{
	struct gpu_heads heads = plan_heads(call->gpu, call->params, call->plan, call->input,
					    call->batch, call->plan->kept_bytes == 0);
	size_t qkv_bytes = 3 * call->batch * sample_bytes(&heads);

	heads.qkv = call->scratch;
	heads.y = (char *)heads.qkv + qkv_bytes;
	heads.kept = call->kept;
	heads.temp = call->temp;
	heads.dqkv = (char *)call->temp + gpu_heads_temp_bytes(&heads);
	heads.dy = (char *)heads.dqkv + qkv_bytes;
	return heads;
}

static struct projection projection(const struct layer_call *call, size_t weight)
{
	const struct attention_params *params = call->params;

	return (struct projection){ .call = call,
				    .weight = weight,
				    .bias = params->bias ? weight + ATTN_BIAS : PROJECTION_NO_BIAS,
				    .rows = call->batch * call->input->dim[0] };
}

static void attention_forward(const struct layer_call *call)
{
	struct gpu_heads heads = heads_of(call);

	gpu_project(projection(call, ATTN_WEIGHT), gpu_in(call), gpu_array(heads.qkv, heads.bf16),
		    NULL);
	gpu_heads_forward(call->gpu, &heads);
	gpu_project(projection(call, PROJ_WEIGHT), gpu_array(heads.y, heads.bf16), gpu_out(call),
		    call->residual);
}

static void attention_backward(const struct layer_call *call)
{
	struct gpu_heads heads = heads_of(call);

	gpu_project_back(projection(call, PROJ_WEIGHT), gpu_array(heads.y, heads.bf16),
			 gpu_dout(call), gpu_array(heads.dy, heads.bf16));
	gpu_heads_backward(call->gpu, &heads);
	gpu_project_back(projection(call, ATTN_WEIGHT), gpu_in(call),
			 gpu_array(heads.dqkv, heads.bf16), gpu_din(call));
}

const struct gpu_layer gpu_layer_attention = { .name = "attention",
					       .mixed = true,
					       .accumulates = true,
					       .adds_residual = true,
					       .plan = plan_attention,
					       .forward = attention_forward,
					       .backward = attention_backward };

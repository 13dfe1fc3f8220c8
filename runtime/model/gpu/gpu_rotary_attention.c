/*
 * Attention with RoPE and grouped queries on a GPU; see layer_rotary_attention.c. The kernel that
 * rotates also gives each query head a copy of its keys and values, as gpu_heads expects. The
 * copies are temporary: the backward pass recomputes them.
 *
 * The heads stay float32 with bf16 precision, because pretrained models can have very large scores.
 */
#include <math.h>

#include "lib/base/slice.h"
#include "runtime/gpu/gpu_heads.h"
#include "runtime/model/gpu/gpu_layer_norm.h"
#include "runtime/model/gpu/gpu_projection.h"
#include "runtime/model/layers/rotary_attention.h"
#include "runtime/model/llama_params.h"

/* The arrays of one call. Backward replaces `unrotated` and y by their gradients. */
struct rotary {
	const struct layer_call *call;
	const struct rotary_attention_params *params;
	struct gpu_heads heads;
	size_t rows, width[OUTPUT]; /* of a row of queries, keys and values */
	size_t scratch_bytes, temp_bytes;

	float *projected[OUTPUT]; /* kept for backward, like heads.y */
	float *unrotated[OUTPUT]; /* the same, or temporary results of qk_norm */
	float *stats[VALUE];	  /* of qk_norm; temporary */
	float *angles;		  /* temporary */
};

/* Takes floats from `memory`, which is NULL if only its size is wanted. */
static float *take_floats(void *memory, size_t *used, size_t count)
{
	enum { ALIGN = 64 };
	uintptr_t at = (uintptr_t)memory + *used;

	*used += slice_round_up(count * sizeof(float), ALIGN);
	return (float *)at;
}

static void place_arrays(struct rotary *r, void *scratch, void *temp)
{
	size_t count = r->rows * r->width[QUERY];

	for (size_t i = QUERY; i <= VALUE; i++)
		r->unrotated[i] = r->projected[i] =
			take_floats(scratch, &r->scratch_bytes, r->rows * r->width[i]);
	r->heads.dy = r->heads.y = take_floats(scratch, &r->scratch_bytes, count);
	for (size_t i = QUERY; r->params->qk_norm && i <= KEY; i++) {
		size_t floats = r->rows * r->width[i];

		r->unrotated[i] = take_floats(temp, &r->temp_bytes, floats);
		r->stats[i] = take_floats(temp, &r->temp_bytes, 2 * floats / r->heads.width);
	}
	r->angles = take_floats(temp, &r->temp_bytes, r->heads.positions * r->heads.width);
	r->heads.qkv = take_floats(temp, &r->temp_bytes, 3 * count);
	r->heads.dqkv = take_floats(temp, &r->temp_bytes, 3 * count);
	r->heads.temp = take_floats(temp, &r->temp_bytes, 0); /* the rest */
}

static struct rotary rotary_of(const struct layer_call *call, bool forward_only)
{
	const struct rotary_attention_params *params = call->params;
	size_t heads = projection_share(call->plan, params->heads);
	struct rotary r = { .call = call,
			    .params = params,
			    .rows = call->batch * call->input->dim[0] };

	for (size_t i = QUERY; i <= VALUE; i++)
		r.width[i] = call->plan->tensor[i].shape.dim[0];
	r.heads = (struct gpu_heads){ .samples = call->batch,
				      .positions = call->input->dim[0],
				      .heads = heads,
				      .width = r.width[QUERY] / heads,
				      .causal = true,
				      .window = params->window,
				      .scale = (float)params->scale,
				      .kept = call->kept };
	gpu_heads_plan(&r.heads, forward_only);
	place_arrays(&r, call->scratch, call->temp);
	return r;
}

static void plan_rotary(const void *params, const struct shape *input, const struct model_env *env,
			struct layer_plan *plan)
{
	struct layer_call call = { .params = params, .plan = plan, .input = input, .batch = 1 };
	struct rotary r;

	plan->scratch_bytes = rotary_of(&call, env->forward_only).scratch_bytes;
	call.batch = env->max_batch;
	r = rotary_of(&call, env->forward_only);
	plan->workspace_bytes = 0;
	plan->kept_bytes = gpu_heads_kept_bytes(&r.heads);
	plan->temp_bytes = r.temp_bytes + gpu_heads_most_temp_bytes(&r.heads);
}

/* The frequencies travel as kernel arguments, because a graph cannot copy from the host. */
static void fill_angles(const struct rotary *r)
{
	const struct rope *rope = &r->params->rope;
	struct rotary_table_call table = { .angles = r->angles,
					   .amplitude = rope_amplitude(rope),
					   .positions = (uint32_t)r->heads.positions,
					   .width = (uint32_t)r->heads.width };

	for (; table.first < table.width / 2; table.first += ROTARY_PAIRS) {
		for (size_t i = 0; i < ROTARY_PAIRS && table.first + i < table.width / 2; i++) {
			double step = rope_frequency(rope, table.width, table.first + i);

			table.step[i] = (struct rotary_turn){ cos(step), sin(step) };
		}
		gpu_launch_each(r->call->gpu, GPU_rotary_table, r->heads.positions * ROTARY_PAIRS,
				&table);
	}
}

static void launch_rotary(const struct rotary *r, enum gpu_kernel kernel, float *qkv)
{
	gpu_launch_each(
		r->call->gpu, kernel, r->rows * r->width[KEY] / 2,
		&(struct rotary_call){ .q = r->unrotated[QUERY],
				       .k = r->unrotated[KEY],
				       .v = r->unrotated[VALUE],
				       .qkv = qkv,
				       .angles = r->angles,
				       .rows = (uint32_t)r->rows,
				       .positions = (uint32_t)r->heads.positions,
				       .kv_heads = (uint32_t)(r->width[KEY] / r->heads.width),
				       .group = (uint32_t)(r->width[QUERY] / r->width[KEY]),
				       .width = (uint32_t)r->heads.width });
}

/* The normalisation of the heads of QUERY or KEY. */
static struct layer_norm_call head_norm(const struct rotary *r, size_t which)
{
	return (struct layer_norm_call){
		.x = gpu_array(r->projected[which], false),
		.y = gpu_array(r->unrotated[which], false),
		.weight = r->call->weight[rotary_norm_tensor(r->call, which)],
		.stats = r->stats[which],
		.rows = (uint32_t)(r->rows * r->width[which] / r->heads.width),
		.width = (uint32_t)r->heads.width,
		.epsilon = (float)r->params->norm.eps,
		.offset = (float)r->params->norm.offset,
	};
}

/* Computes heads.qkv from `projected`. */
static void normalise_and_rotate(const struct rotary *r)
{
	for (size_t i = QUERY; r->params->qk_norm && i <= KEY; i++) {
		struct layer_norm_call norm = head_norm(r, i);

		gpu_launch_warps(r->call->gpu, GPU_layer_norm, norm.rows, &norm);
	}
	fill_angles(r);
	launch_rotary(r, GPU_rotary, r->heads.qkv);
}

static void rotary_forward(const struct layer_call *call)
{
	struct rotary r = rotary_of(call, call->plan->kept_bytes == 0);

	for (size_t i = QUERY; i <= VALUE; i++)
		gpu_projection_forward(rotary_projection(call, i), call->in, r.projected[i]);
	normalise_and_rotate(&r);
	gpu_heads_forward(call->gpu, &r.heads);
	gpu_project(rotary_projection(call, OUTPUT), gpu_array(r.heads.y, false),
		    gpu_array(call->out, false), call->residual);
}

static void rotary_backward(const struct layer_call *call)
{
	struct rotary r = rotary_of(call, call->plan->kept_bytes == 0);

	gpu_projection_backward(rotary_projection(call, OUTPUT), r.heads.y, call->dout, r.heads.dy);
	normalise_and_rotate(&r);
	gpu_heads_backward(call->gpu, &r.heads);
	launch_rotary(&r, GPU_rotary_backward, r.heads.dqkv);
	for (size_t i = QUERY; r.params->qk_norm && i <= KEY; i++) {
		struct layer_norm_call norm = head_norm(&r, i);

		gpu_normalise_back(call, rotary_norm_tensor(call, i), &norm,
				   (struct layer_norm_backward_call){ .dy = norm.y, .dx = norm.y });
	}
	for (size_t i = QUERY; i <= VALUE; i++)
		gpu_projection_backward(rotary_projection(call, i), call->in, r.unrotated[i],
					call->din);
}

const struct gpu_layer gpu_layer_rotary_attention = { .name = "rotary_attention",
						      .accumulates = true,
						      .adds_residual = true,
						      .plan = plan_rotary,
						      .forward = rotary_forward,
						      .backward = rotary_backward };

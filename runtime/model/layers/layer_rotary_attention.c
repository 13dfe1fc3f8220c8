/*
 * Causal self-attention with rotary position embeddings and grouped queries (Ainslie et al., "GQA",
 * 2023): consecutive query heads share a key and value head. Names are Transformers'.
 *
 * Each query head is one task, with its own gradients of the keys and values. These are then added
 * in the order of the heads, so results do not depend on the thread count.
 */
#include "lib/base/error.h"
#include "lib/base/slice.h"
#include "lib/config/opt.h"
#include "runtime/device/attention.h"
#include "runtime/device/kernels.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/layers/rms_norm.h"
#include "runtime/model/layers/rotary_attention.h"
#include "runtime/model/llama_params.h"

enum { ROWS = 16 }; /* per task of the rotations */

const char *const rotary_biases[] = { "none", "qkv", "all", NULL };

static const struct opt options[] = {
	{ "heads", OPT_COUNT, offsetof(struct rotary_attention_params, heads), "1",
	  "number of query heads", .min = 1, .max = 4096 },
	{ "kv_heads", OPT_COUNT, offsetof(struct rotary_attention_params, kv_heads), "0",
	  "number of key and value heads; 0: as many as heads", .min = 0, .max = 4096 },
	{ "head_dim", OPT_COUNT, offsetof(struct rotary_attention_params, head_dim), "0",
	  "size of a head; 0: the embedding size divided by heads", .min = 0, .max = 4096 },
	{ "bias", OPT_CHOICE, offsetof(struct rotary_attention_params, bias), "none",
	  "projections that have a bias", .choices = rotary_biases },
	{ "qk_norm", OPT_BOOL, offsetof(struct rotary_attention_params, qk_norm), "no",
	  "apply RMS normalisation to each query and key head" },
	{ "eps", OPT_REAL, offsetof(struct rotary_attention_params, norm.eps), "1e-5",
	  "added to the mean square by qk_norm", .min = 1e-30, .max = 1 },
	{ "sliding_window", OPT_COUNT, offsetof(struct rotary_attention_params, window), "0",
	  "positions that a query attends to; 0: all", .min = 0, .max = 1 << 30 },
	{ "rope.theta", OPT_REAL, offsetof(struct rotary_attention_params, rope.theta), "10000",
	  "base of the rotary frequencies", .min = 2, .max = 1e15 },
	{ 0 }
};

static size_t bias_count(const struct rotary_attention_params *p)
{
	return p->bias == ROTARY_BIAS_ALL ? PROJECTIONS : p->bias == ROTARY_BIAS_QKV ? OUTPUT : 0;
}

static int check_heads(const struct rotary_attention_params *p, size_t width,
		       const struct model_part *part, struct error *err)
{
	size_t head_dim = p->head_dim ? p->head_dim : width / p->heads;

	if (!p->head_dim && width % p->heads != 0)
		return error_set(err,
				 "the embedding size (%zu) must be divisible by heads (%zu), "
				 "unless head_dim is set",
				 width, p->heads);
	if (head_dim % 2 != 0)
		return error_set(err, "the size of a head (%zu) must be even; set head_dim",
				 head_dim);
	if (p->kv_heads && p->heads % p->kv_heads != 0)
		return error_set(err, "heads (%zu) must be divisible by kv_heads (%zu)", p->heads,
				 p->kv_heads);
	if (projection_check_split(part, "the number of heads", p->heads, err) < 0 ||
	    projection_check_split(part, "the number of key and value heads", p->kv_heads, err) < 0)
		return -1;
	return rope_check(&p->rope, err);
}

static void plan_rotary_tensors(const struct rotary_attention_params *p, size_t width,
				size_t q_width, size_t kv_width, struct layer_plan *plan)
{
	const struct {
		const char *weight, *bias;
		size_t outputs, inputs;
	} all[PROJECTIONS] = {
		{ "q_proj.weight", "q_proj.bias", q_width, width },
		{ "k_proj.weight", "k_proj.bias", kv_width, width },
		{ "v_proj.weight", "v_proj.bias", kv_width, width },
		{ "o_proj.weight", "o_proj.bias", width, q_width },
	};

	for (size_t i = 0; i < PROJECTIONS; i++)
		plan->tensor[plan->tensors++] = projection_weight(all[i].weight, all[i].outputs,
								  all[i].inputs, p->deviation);
	for (size_t i = 0; i < bias_count(p); i++)
		plan->tensor[plan->tensors++] =
			projection_bias(all[i].bias, all[i].outputs, all[i].inputs, p->deviation);
	if (!p->qk_norm)
		return;
	plan->tensor[plan->tensors++] =
		rms_norm_weight("q_norm.weight", q_width / p->heads, &p->norm);
	plan->tensor[plan->tensors++] =
		rms_norm_weight("k_norm.weight", q_width / p->heads, &p->norm);
}

/* Each member has whole groups of heads. All heads share the weights of the two norms. */
static void split_rotary(const struct rotary_attention_params *p, const struct model_part *part,
			 struct layer_plan *plan)
{
	for (size_t i = 0; i < plan->tensors; i++)
		if (i < PROJECTIONS + bias_count(p))
			projection_split(plan, i,
					 i % PROJECTIONS == OUTPUT ? PROJECTION_BY_INPUTS
								   : PROJECTION_BY_OUTPUTS,
					 part);
		else
			plan->tensor[i].partial_gradient = part->members > 1;
}

static int plan_rotary(const void *params, const struct shape *input, const struct model_env *env,
		       struct layer_plan *plan, struct error *err)
{
	const struct rotary_attention_params *p = params;
	size_t positions = input->dim[0], width = input->dim[1];
	size_t head_dim = p->head_dim ? p->head_dim : width / p->heads;
	size_t q_width = p->heads * head_dim;
	size_t kv_width = p->kv_heads ? p->kv_heads * head_dim : q_width;
	size_t keys = p->window && p->window < positions ? p->window : positions, temp_row;

	if (input->rank != 2)
		return error_set(
			err, "expects a sequence of vectors, such as the output of 'embedding'");
	if (check_heads(p, width, &env->part, err) < 0)
		return -1;
	plan_rotary_tensors(p, width, q_width, kv_width, plan);
	split_rotary(p, &env->part, plan);
	q_width = projection_share(plan, q_width);
	kv_width = projection_share(plan, kv_width);
	temp_row = 2 * q_width + (p->qk_norm ? q_width + kv_width : 0);
	plan->scratch_bytes =
		positions * 2 * (q_width + kv_width + q_width / head_dim) * sizeof(float);
	plan->temp_bytes =
		((positions + RMS_NORM_PARTS) * head_dim + env->max_batch * positions * temp_row) *
		sizeof(float);
	plan->workspace_bytes = attention_temp_floats(positions, head_dim) * sizeof(float);
	plan->flops =
		4.0 * (double)positions * (double)(width * (q_width + kv_width) + keys * q_width);
	return 0;
}

/* The arrays of one call. Backward replaces `rotated`, the values and y by their gradients. */
struct rotary {
	const struct layer_call *call;
	const struct rotary_attention_params *params;
	size_t rows, positions, head_dim;
	size_t heads;	      /* this member's query heads */
	size_t group;	      /* query heads per key head */
	size_t width[OUTPUT]; /* of a row of queries, keys and values */
	attention_kernel *kernel;

	/* Kept for backward. Under model_extend, keys and values follow the earlier positions'. */
	float *projected[OUTPUT], *y, *norm;

	/* Normalised and rotated queries and keys. They replace `projected`, unless the backward
	 * pass of qk_norm needs that; then they are temporary, and backward recomputes them. */
	float *rotated[VALUE];

	/* Temporary. */
	float *angles, *sums;
	float *dk, *dv; /* [rows][query heads][head_dim] */
};

static struct rotary rotary_of(const struct layer_call *call)
{
	const struct rotary_attention_params *p = call->params;
	size_t q_width = call->plan->tensor[QUERY].shape.dim[0];
	size_t kv_width = call->plan->tensor[KEY].shape.dim[0];
	size_t heads = projection_share(call->plan, p->heads);
	size_t cache = call->batch * call->plan->output.dim[0] * kv_width;
	struct rotary r = { .call = call,
			    .params = p,
			    .rows = call->batch * call->input->dim[0],
			    .positions = call->input->dim[0],
			    .head_dim = q_width / heads,
			    .heads = heads,
			    .group = q_width / kv_width,
			    .width = { q_width, kv_width, kv_width },
			    .angles = call->temp };
	bool apart = p->qk_norm && call->training;

	r.projected[KEY] = (float *)call->scratch + call->position * kv_width;
	r.projected[VALUE] = r.projected[KEY] + cache;
	r.projected[QUERY] = (float *)call->scratch + 2 * cache;
	r.y = r.projected[QUERY] + r.rows * q_width;
	r.norm = r.y + r.rows * q_width;
	r.sums = r.angles + r.positions * r.head_dim;
	r.dk = r.sums + RMS_NORM_PARTS * r.head_dim;
	r.dv = r.dk + r.rows * q_width;
	r.rotated[QUERY] = apart ? r.dv + r.rows * q_width : r.projected[QUERY];
	r.rotated[KEY] = apart ? r.rotated[QUERY] + r.rows * q_width : r.projected[KEY];
	return r;
}

struct projection rotary_projection(const struct layer_call *call, size_t which)
{
	return (struct projection){
		.call = call,
		.weight = which,
		.bias = which < bias_count(call->params) ? PROJECTIONS + which : PROJECTION_NO_BIAS,
		.rows = call->batch * call->input->dim[0],
		.adds_din = which == KEY || which == VALUE,
	};
}

size_t rotary_norm_tensor(const struct layer_call *call, size_t which)
{
	return PROJECTIONS + bias_count(call->params) + which;
}

/* The normalisation of the heads of QUERY or KEY, in either direction. */
static struct rms_rows head_norm(const struct rotary *r, size_t which)
{
	size_t tensor = rotary_norm_tensor(r->call, which);

	return (struct rms_rows){ .rows = r->rows * (r->width[which] / r->head_dim),
				  .count = r->head_dim,
				  .x = r->projected[which],
				  .weight = r->call->weight[tensor],
				  .epsilon = (float)r->params->norm.eps,
				  .offset = (float)r->params->norm.offset,
				  .y = r->rotated[which],
				  .dy = r->rotated[which],
				  .dx = r->rotated[which],
				  .dweight = r->call->grad[tensor] };
}

static void rotate_row(const struct rotary *r, size_t row, float sign)
{
	for (size_t i = QUERY; i <= KEY; i++)
		kernels()->rotate_heads(r->rotated[i] + row * r->width[i],
					r->width[i] / r->head_dim, r->head_dim,
					r->angles + row % r->positions * r->head_dim, sign);
}

static void rotate_rows(void *arg, size_t chunk, size_t member)
{
	const struct rotary *r = arg;

	(void)member;
	for (size_t row = chunk * ROWS; row < (chunk + 1) * ROWS && row < r->rows; row++)
		rotate_row(r, row, 1);
}

/* Adds up the key and value gradients of each group, and undoes the rotation. */
static void rotate_rows_backward(void *arg, size_t chunk, size_t member)
{
	const struct rotary *r = arg;
	size_t width = r->width[KEY], size = r->head_dim;

	(void)member;
	for (size_t row = chunk * ROWS; row < (chunk + 1) * ROWS && row < r->rows; row++) {
		for (size_t at = row * width; at < (row + 1) * width; at += size) {
			kernels()->sum_rows(r->rotated[KEY] + at, r->dk + at * r->group, r->group,
					    size, size);
			kernels()->sum_rows(r->projected[VALUE] + at, r->dv + at * r->group,
					    r->group, size, size);
		}
		rotate_row(r, row, -1);
	}
}

/* Computes `rotated` from `projected`. */
static void normalise_and_rotate(struct rotary *r)
{
	for (size_t i = QUERY; r->params->qk_norm && i <= KEY; i++) {
		struct rms_rows rows = head_norm(r, i);

		rms_norm_forward(r->call->pool, &rows);
	}
	thread_pool_run(r->call->pool, slice_pieces(r->rows, ROWS), rotate_rows, r);
}

static void query_head(void *arg, size_t chunk, size_t member)
{
	const struct rotary *r = arg;
	size_t head = chunk % r->heads, row = chunk / r->heads * r->positions;
	size_t q = row * r->width[QUERY] + head * r->head_dim;
	size_t kv = row * r->width[KEY] + head / r->group * r->head_dim;
	size_t earlier = r->call->position * r->width[KEY];

	r->kernel(&(struct attention){
		.positions = r->positions,
		.earlier = r->call->position,
		.width = r->head_dim,
		.step = r->width[QUERY],
		.y_step = r->width[QUERY],
		.kv_step = r->width[KEY],
		.causal = true,
		.window = r->params->window,
		.scale = (float)r->params->scale,
		.q = r->rotated[QUERY] + q,
		.k = r->rotated[KEY] - earlier + kv,
		.v = r->projected[VALUE] - earlier + kv,
		.dy = r->y + q,
		.y = r->y + q,
		.norm = r->norm + chunk * 2 * r->positions,
		.dq = r->rotated[QUERY] + q,
		.dk = r->dk + q,
		.dv = r->dv + q,
		.temp = thread_pool_workspace(r->call->pool, member),
	});
}

static void run_query_heads(struct rotary *r, attention_kernel *kernel)
{
	r->kernel = kernel;
	thread_pool_run(r->call->pool, r->call->batch * r->heads, query_head, r);
}

static void rotary_forward(const struct layer_call *call)
{
	struct rotary r = rotary_of(call);

	for (size_t i = QUERY; i <= VALUE; i++)
		projection_forward(rotary_projection(call, i), call->in, r.projected[i]);
	rope_table(&r.params->rope, r.head_dim, call->position, r.positions, r.angles);
	normalise_and_rotate(&r);
	run_query_heads(&r, call->position > 0 ? attention_extend : kernels()->attention);
	projection_forward(rotary_projection(call, OUTPUT), r.y, call->out);
}

static void rotary_backward(const struct layer_call *call)
{
	struct rotary r = rotary_of(call);

	projection_backward(rotary_projection(call, OUTPUT), r.y, call->dout, r.y);
	rope_table(&r.params->rope, r.head_dim, 0, r.positions, r.angles);
	if (r.params->qk_norm)
		normalise_and_rotate(&r);
	run_query_heads(&r, kernels()->attention_backward);
	thread_pool_run(call->pool, slice_pieces(r.rows, ROWS), rotate_rows_backward, &r);
	for (size_t i = QUERY; r.params->qk_norm && i <= KEY; i++) {
		struct rms_rows rows = head_norm(&r, i);

		rms_norm_backward(call, &rows, r.sums);
	}
	for (size_t i = QUERY; i <= VALUE; i++)
		projection_backward(rotary_projection(call, i), call->in,
				    i == VALUE ? r.projected[i] : r.rotated[i], call->din);
}

const struct layer layer_rotary_attention = {
	.entry = { .name = "rotary_attention",
		   .summary = "causal self-attention with RoPE and grouped queries",
		   .options = options,
		   .params_size = sizeof(struct rotary_attention_params) },
	.reads_in = true,
	.adds_grad = true,
	.plan = plan_rotary,
	.forward = rotary_forward,
	.backward = rotary_backward,
};

/* Multi-head self-attention, causal by default: c_attn computes queries, keys and values of all
 * heads, in this order; c_proj projects the heads' outputs. Names and layouts are nanoGPT's. */
#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/device/attention.h"
#include "runtime/device/kernels.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/projection.h"

enum { ATTN_WEIGHT, PROJ_WEIGHT, ATTN_BIAS, PROJ_BIAS };

static const struct opt options[] = {
	{ "heads", OPT_COUNT, offsetof(struct attention_params, heads), "1",
	  "number of attention heads", .min = 1, .max = 4096 },
	{ "causal", OPT_BOOL, offsetof(struct attention_params, causal), "yes",
	  "apply a causal mask, which hides later positions" },
	{ "bias", OPT_BOOL, offsetof(struct attention_params, bias), "yes",
	  "add a bias to queries, keys, values and outputs" },
	{ 0 }
};

/* Each member has the queries, keys and values of its own heads. */
static void split_attention(struct layer_plan *plan, const struct model_part *part)
{
	for (size_t i = 0; i < plan->tensors; i++) {
		bool qkv = i == ATTN_WEIGHT || i == ATTN_BIAS;

		projection_split(plan, i, qkv ? PROJECTION_BY_OUTPUTS : PROJECTION_BY_INPUTS, part);
		if (qkv && part->members > 1)
			plan->tensor[i].placement.sections = 3;
	}
}

static int plan_attention(const void *params, const struct shape *input,
			  const struct model_env *env, struct layer_plan *plan, struct error *err)
{
	const struct attention_params *p = params;
	size_t positions = input->dim[0], width = input->dim[1], own;

	if (input->rank != 2)
		return error_set(
			err, "expects a sequence of vectors, such as the output of 'embedding'");
	if (width % p->heads != 0)
		return error_set(err, "the embedding size (%zu) must be divisible by heads (%zu)",
				 width, p->heads);
	if (projection_check_split(&env->part, "the number of heads", p->heads, err) < 0)
		return -1;
	plan->tensor[ATTN_WEIGHT] =
		projection_weight("c_attn.weight", 3 * width, width, p->deviation);
	plan->tensor[PROJ_WEIGHT] =
		projection_weight("c_proj.weight", width, width, p->last_deviation);
	plan->tensor[ATTN_BIAS] = projection_bias("c_attn.bias", 3 * width, width, p->deviation);
	plan->tensor[PROJ_BIAS] = projection_bias("c_proj.bias", width, width, p->deviation);
	plan->tensors = p->bias ? 4 : 2;
	split_attention(plan, &env->part);
	own = projection_share(plan, width);
	plan->scratch_bytes =
		positions * (4 * own + 2 * projection_share(plan, p->heads)) * sizeof(float);
	plan->workspace_bytes = attention_temp_floats(positions, width / p->heads) * sizeof(float);
	plan->flops = 2.0 * (double)(positions * own * (4 * width + 2 * positions));
	return 0;
}

/* Memory kept from forward: q, k and v of all samples, the heads' outputs, and the normalisation of
 * their scores. Backward overwrites all except the last. Where a sequence is extended, q, k and v
 * of its earlier positions precede them. */
struct heads {
	const struct layer_call *call;
	size_t rows, positions;
	size_t count, width; /* of this member's heads, and of a row of their outputs */
	float *qkv, *y, *norm;
	attention_kernel *kernel;
};

static struct heads heads_of(const struct layer_call *call)
{
	const struct attention_params *params = call->params;
	size_t positions = call->input->dim[0];
	size_t width = projection_share(call->plan, call->input->dim[1]);
	size_t rows = call->batch * positions;
	float *qkv = (float *)call->scratch + call->position * 3 * width;

	return (struct heads){ .call = call,
			       .rows = rows,
			       .positions = positions,
			       .count = projection_share(call->plan, params->heads),
			       .width = width,
			       .qkv = qkv,
			       .y = qkv + rows * 3 * width,
			       .norm = qkv + rows * 4 * width };
}

static void one_head(void *arg, size_t chunk, size_t member)
{
	const struct heads *h = arg;
	const struct attention_params *params = h->call->params;
	size_t sample = chunk / h->count, head = chunk % h->count;
	size_t width = h->width / h->count, first = sample * h->positions;
	float *q = h->qkv + first * 3 * h->width + head * width;
	float *k = q + h->width, *v = k + h->width, *y = h->y + first * h->width + head * width;
	size_t earlier = h->call->position * 3 * h->width;

	h->kernel(&(struct attention){
		.positions = h->positions,
		.earlier = h->call->position,
		.width = width,
		.step = 3 * h->width,
		.y_step = h->width,
		.causal = params->causal,
		.q = q,
		.k = k - earlier,
		.v = v - earlier,
		.dy = y,
		.y = y,
		.norm = h->norm + chunk * 2 * h->positions,
		.dq = q,
		.dk = k,
		.dv = v,
		.temp = thread_pool_workspace(h->call->pool, member),
	});
}

static void run_heads(struct heads *heads, attention_kernel *kernel)
{
	heads->kernel = kernel;
	thread_pool_run(heads->call->pool, heads->call->batch * heads->count, one_head, heads);
}

static struct projection attention_projection(const struct heads *h, size_t weight)
{
	const struct attention_params *params = h->call->params;

	return (struct projection){ .call = h->call,
				    .weight = weight,
				    .bias = params->bias ? weight + ATTN_BIAS : PROJECTION_NO_BIAS,
				    .rows = h->rows };
}

static void attention_forward(const struct layer_call *call)
{
	struct heads h = heads_of(call);

	projection_forward(attention_projection(&h, ATTN_WEIGHT), call->in, h.qkv);
	run_heads(&h, call->position > 0 ? attention_extend : kernels()->attention);
	projection_forward(attention_projection(&h, PROJ_WEIGHT), h.y, call->out);
}

static void layer_attention_backward(const struct layer_call *call)
{
	struct heads h = heads_of(call);

	projection_backward(attention_projection(&h, PROJ_WEIGHT), h.y, call->dout, h.y);
	run_heads(&h, kernels()->attention_backward);
	projection_backward(attention_projection(&h, ATTN_WEIGHT), call->in, h.qkv, call->din);
}

const struct layer layer_attention = {
	.entry = { .name = "attention",
		   .summary = "multi-head self-attention",
		   .options = options,
		   .params_size = sizeof(struct attention_params) },
	.reads_in = true,
	.adds_grad = true,
	.plan = plan_attention,
	.forward = attention_forward,
	.backward = layer_attention_backward,
};

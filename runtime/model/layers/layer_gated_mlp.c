/* Feed-forward block with SwiGLU or GEGLU: down_proj(activation(gate_proj(x)) * up_proj(x)). It
 * keeps the two factors for the backward pass, which recomputes their product. Names are
 * Transformers'. */
#include "lib/base/error.h"
#include "lib/base/slice.h"
#include "lib/config/opt.h"
#include "runtime/device/kernels.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/layers/gated_mlp.h"
#include "runtime/model/llama_params.h"

enum { CHUNK = 16384 }; /* elements per task */

const char *const gated_activations[] = { "silu", "gelu_tanh", NULL };

static const struct opt options[] = {
	{ "width", OPT_COUNT, offsetof(struct gated_mlp_params, width), "0",
	  "hidden size; 0: 8/3 of the input size", .min = 0, .max = 1 << 20 },
	{ "activation", OPT_CHOICE, offsetof(struct gated_mlp_params, activation), "silu",
	  "activation function of the gate", .choices = gated_activations },
	{ 0 }
};

static int plan_gated_mlp(const void *params, const struct shape *input,
			  const struct model_env *env, struct layer_plan *plan, struct error *err)
{
	const struct gated_mlp_params *p = params;
	size_t width = input->dim[input->rank - 1], rows = shape_count(input) / width;
	size_t hidden = p->width ? p->width : 8 * slice_pieces(width, 3);

	if (input->rank > 2)
		return error_set(err, "expects a feature vector or a sequence of vectors; add "
				      "'flatten' before it");
	if (projection_check_split(&env->part, "mlp_width", hidden, err) < 0)
		return -1;
	plan->tensor[GATE] = projection_weight("gate_proj.weight", hidden, width, p->deviation);
	plan->tensor[UP] = projection_weight("up_proj.weight", hidden, width, p->deviation);
	plan->tensor[DOWN] = projection_weight("down_proj.weight", width, hidden, p->deviation);
	plan->tensors = 3;
	projection_split(plan, GATE, PROJECTION_BY_OUTPUTS, &env->part);
	projection_split(plan, UP, PROJECTION_BY_OUTPUTS, &env->part);
	projection_split(plan, DOWN, PROJECTION_BY_INPUTS, &env->part);
	hidden = projection_share(plan, hidden);
	plan->scratch_bytes = 2 * rows * hidden * sizeof(float);
	plan->temp_bytes = env->max_batch * rows * hidden * sizeof(float);
	plan->flops = 6.0 * (double)rows * (double)(width * hidden);
	return 0;
}

struct gated gated_of(const struct layer_call *call)
{
	size_t rows = call->batch * (call->input->rank == 2 ? call->input->dim[0] : 1);
	size_t count = rows * call->plan->tensor[GATE].shape.dim[0];
	float *kept = call->scratch;
	const struct gated_mlp_params *p = call->params;
	bool gelu = p->activation == GATED_GELU_TANH;

	return (struct gated){ call, rows, count, kept, kept + count, call->temp, gelu };
}

static size_t gated_chunk(const struct gated *g, size_t at)
{
	return g->count - at < CHUNK ? g->count - at : CHUNK;
}

static void gate_chunk(void *arg, size_t chunk, size_t member)
{
	const struct gated *g = arg;
	size_t at = chunk * CHUNK;

	(void)member;
	(g->gelu ? kernels()->geglu : kernels()->swiglu)(g->product + at, g->gate + at, g->up + at,
							 gated_chunk(g, at));
}

static void gate_chunk_backward(void *arg, size_t chunk, size_t member)
{
	const struct gated *g = arg;
	size_t at = chunk * CHUNK;

	(void)member;
	(g->gelu ? kernels()->geglu_backward : kernels()->swiglu_backward)(
		g->gate + at, g->up + at, g->product + at, gated_chunk(g, at));
}

struct projection gated_projection(const struct gated *g, size_t weight)
{
	return (struct projection){ .call = g->call,
				    .weight = weight,
				    .bias = PROJECTION_NO_BIAS,
				    .rows = g->rows,
				    .adds_din = weight == UP };
}

static void gated_mlp_forward(const struct layer_call *call)
{
	struct gated g = gated_of(call);

	projection_forward(gated_projection(&g, GATE), call->in, g.gate);
	projection_forward(gated_projection(&g, UP), call->in, g.up);
	thread_pool_run(call->pool, slice_pieces(g.count, CHUNK), gate_chunk, &g);
	projection_forward(gated_projection(&g, DOWN), g.product, call->out);
}

static void gated_mlp_backward(const struct layer_call *call)
{
	struct gated g = gated_of(call);

	thread_pool_run(call->pool, slice_pieces(g.count, CHUNK), gate_chunk, &g);
	projection_backward(gated_projection(&g, DOWN), g.product, call->dout, g.product);
	thread_pool_run(call->pool, slice_pieces(g.count, CHUNK), gate_chunk_backward, &g);
	projection_backward(gated_projection(&g, GATE), call->in, g.gate, call->din);
	projection_backward(gated_projection(&g, UP), call->in, g.up, call->din);
}

const struct layer layer_gated_mlp = {
	.entry = { .name = "gated_mlp",
		   .summary = "feed-forward block with a gated activation: SwiGLU or GEGLU",
		   .options = options,
		   .params_size = sizeof(struct gated_mlp_params) },
	.reads_in = true,
	.adds_grad = true,
	.plan = plan_gated_mlp,
	.forward = gated_mlp_forward,
	.backward = gated_mlp_backward,
};

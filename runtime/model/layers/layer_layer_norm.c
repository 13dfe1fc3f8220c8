/* Layer normalisation: each position of a sequence, or each sample of other data, gets mean 0 and
 * variance 1, then a factor and an offset for each feature. */
#include <string.h>

#include "lib/base/error.h"
#include "runtime/device/kernels.h"
#include "runtime/device/norm.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/layer.h"

enum { WEIGHT, BIAS };
/* Maximum parts of the rows, whose sums are added in order. */
enum { PARTS = 16 };

static size_t layer_norm_width_of(const struct shape *input)
{
	return input->dim[input->rank - 1];
}

static int plan_norm(const void *params, const struct shape *input, const struct model_env *env,
		     struct layer_plan *plan, struct error *err)
{
	size_t width = layer_norm_width_of(input), rows = shape_count(input) / width;
	struct shape shape = { .dim = { width }, .rank = 1 };

	(void)params;
	(void)env;
	if (input->rank > 2)
		return error_set(err, "expects a feature vector or a sequence of vectors; for "
				      "images use 'group_norm'");
	plan->tensor[WEIGHT] = (struct layer_tensor){ "weight", shape, .value = 1 };
	plan->tensor[BIAS] = (struct layer_tensor){ "bias", shape };
	plan->tensors = 2;
	plan->scratch_bytes = rows * 2 * sizeof(float);
	plan->flops = 2.0 * (double)shape_count(input);
	plan->kept_bytes = PARTS * 2 * width * sizeof(float);
	return 0;
}

struct norm {
	const struct layer_call *call;
	size_t width, rows;
};

static struct norm layer_norm_of(const struct layer_call *call)
{
	size_t width = layer_norm_width_of(call->input);

	return (struct norm){ .call = call,
			      .width = width,
			      .rows = call->batch * (call->inputs / width) };
}

/* First row of a part. */
static size_t layer_norm_begin(const struct norm *n, size_t part)
{
	return n->rows * part / PARTS;
}

static void forward_part(void *arg, size_t part, size_t member)
{
	const struct norm *n = arg;
	size_t first = layer_norm_begin(n, part);

	(void)member;
	kernels()->norm_rows(&(struct norm_rows){
		.rows = layer_norm_begin(n, part + 1) - first,
		.count = n->width,
		.x = n->call->in + first * n->width,
		.weight = n->call->weight[WEIGHT],
		.bias = n->call->weight[BIAS],
		.epsilon = LAYER_NORM_EPSILON,
		.stats = (float *)n->call->scratch + 2 * first,
		.y = n->call->out + first * n->width,
	});
}

static void layer_norm_forward(const struct layer_call *call)
{
	struct norm n = layer_norm_of(call);

	thread_pool_run(call->pool, PARTS, forward_part, &n);
}

static void backward_part(void *arg, size_t part, size_t member)
{
	const struct norm *n = arg;
	size_t first = layer_norm_begin(n, part);
	float *sums = (float *)n->call->kept + part * 2 * n->width;

	(void)member;
	memset(sums, 0, 2 * n->width * sizeof(*sums));
	kernels()->norm_rows_backward(&(struct norm_backward){
		.rows = layer_norm_begin(n, part + 1) - first,
		.count = n->width,
		.x = n->call->in + first * n->width,
		.weight = n->call->weight[WEIGHT],
		.stats = (const float *)n->call->scratch + 2 * first,
		.dy = n->call->dout + first * n->width,
		.dx = n->call->din ? n->call->din + first * n->width : NULL,
		.dweight = sums,
		.dbias = sums + n->width,
	});
}

static void layer_norm_backward(const struct layer_call *call)
{
	struct norm n = layer_norm_of(call);
	const float *sums = call->kept;

	thread_pool_run(call->pool, PARTS, backward_part, &n);
	if (!call->grad[WEIGHT]) /* frozen */
		return;
	kernels()->sum_rows(call->grad[WEIGHT], sums, PARTS, 2 * n.width, n.width);
	kernels()->sum_rows(call->grad[BIAS], sums + n.width, PARTS, 2 * n.width, n.width);
}

const struct layer layer_layer_norm = {
	.entry = { .name = "layer_norm", .summary = "layer normalisation over the last dimension" },
	.reads_in = true,
	.in_place = true,
	.plan = plan_norm,
	.forward = layer_norm_forward,
	.backward = layer_norm_backward,
};

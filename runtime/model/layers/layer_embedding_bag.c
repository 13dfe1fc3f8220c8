/* Mean (or sum) of the embeddings of a sample's words: sparse input, where a column is a word and
 * its value the number of occurrences. */
#include <string.h>

#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/device/cpu.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"

static const char *const modes[] = { "mean", "sum", NULL };

static const struct opt options[] = {
	{ "width", OPT_COUNT, offsetof(struct embedding_bag_params, width), NULL, "embedding size",
	  .min = 1, .max = 1 << 20 },
	{ "mode", OPT_CHOICE, offsetof(struct embedding_bag_params, mode), "mean",
	  "how the embeddings are combined", .choices = modes },
	{ 0 }
};

static int plan_bag(const void *params, const struct shape *input, const struct model_env *env,
		    struct layer_plan *plan, struct error *err)
{
	const struct embedding_bag_params *bag = params;

	if (!env->sparse)
		return error_set(err,
				 "expects sparse input, such as format 'libsvm' or text columns");
	plan->output = (struct shape){ .dim = { bag->width }, .rank = 1 };
	plan->tensor[0] = (struct layer_tensor){
		.suffix = "weight",
		.shape = { .dim = { input->dim[0], bag->width }, .rank = 2 },
		.init = INIT_NORMAL,
		.value = 1,
	};
	plan->tensors = 1;
	return 0;
}

/* Factor on each embedding of the row, in addition to its value. */
static float embedding_bag_share(const struct embedding_bag_params *bag,
				 const struct sparse_row *row)
{
	float sum = 0;

	if (bag->mode == BAG_SUM)
		return 1;
	for (size_t k = 0; k < row->count; k++)
		sum += row->value[k];
	return sum != 0 ? 1 / sum : 0;
}

static void embedding_bag_forward(const struct layer_call *call)
{
	size_t width = call->outputs;

	memset(call->out, 0, call->batch * width * sizeof(*call->out));
	for (size_t i = 0; i < call->batch; i++) {
		const struct sparse_row *row = &call->rows[i];
		float each = embedding_bag_share(call->params, row);

		for (size_t k = 0; k < row->count; k++)
			cpu_axpy(call->out + i * width, each * row->value[k],
				 call->weight[0] + row->index[k] * width, width);
	}
}

static void embedding_bag_backward(const struct layer_call *call)
{
	size_t width = call->outputs;
	float *grad = call->grad[0];

	if (!call->accumulate)
		memset(grad, 0, call->inputs * width * sizeof(*grad));
	for (size_t i = 0; i < call->batch; i++) {
		const struct sparse_row *row = &call->rows[i];
		float each = embedding_bag_share(call->params, row);

		for (size_t k = 0; k < row->count; k++)
			cpu_axpy(grad + row->index[k] * width, each * row->value[k],
				 call->dout + i * width, width);
	}
}

const struct layer layer_embedding_bag = {
	.entry = { .name = "embedding_bag",
		   .summary = "mean or sum of a sample's word embeddings",
		   .options = options,
		   .params_size = sizeof(struct embedding_bag_params) },
	.takes_sparse = true,
	.accumulates = true,
	.plan = plan_bag,
	.forward = embedding_bag_forward,
	.backward = embedding_bag_backward,
};

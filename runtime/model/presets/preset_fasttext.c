/* Mean of word embeddings, then one linear layer (Joulin et al., "Bag of tricks for efficient text
 * classification", EACL 2017). */
#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"

struct fasttext_params {
	size_t width;
};

static const struct opt options[] = { { "width", OPT_COUNT, offsetof(struct fasttext_params, width),
					"10", "embedding size", .min = 1, .max = 65536 },
				      { 0 } };

static int fasttext_build(const void *params, const struct model_env *env,
			  struct model_builder *builder, struct error *err)
{
	const struct fasttext_params *fasttext = params;
	struct embedding_bag_params bag = { .width = fasttext->width, .mode = BAG_MEAN };
	struct linear_params linear = { .outputs = env->classes, .bias = true };

	if (model_add(builder, "embedding", "embedding_bag", &bag, err) < 0 ||
	    model_add(builder, "fc", "linear", &linear, err) < 0)
		return -1;
	return model_set_loss(builder, "softmax_cross_entropy", err);
}

const struct preset preset_fasttext = {
	.entry = { .name = "fasttext",
		   .summary = "text classifier: averaged word embeddings and one linear layer",
		   .options = options,
		   .params_size = sizeof(struct fasttext_params) },
	.build = fasttext_build,
};

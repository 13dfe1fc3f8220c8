/*
 * Decoder-only transformer: GPT-2's architecture (Radford et al., "Language models are unsupervised
 * multitask learners", 2019) with nanoGPT's names and initialisation. The last layer shares its
 * weight with the token embedding.
 */
#include <math.h>

#include "lib/base/error.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "runtime/model/head.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/presets/gpt2_weights.h"
#include "runtime/model/projection.h"

struct gpt_params {
	size_t layers, width, heads, positions;
	double dropout;
	int gelu; /* index in gelus[]; as gelu_params.approximate */
};

static const char *const gelus[] = { "erf", "tanh", NULL };

static const struct opt options[] = {
	{ "layers", OPT_COUNT, offsetof(struct gpt_params, layers), "4",
	  "number of transformer blocks", .min = 1, .max = 1000 },
	{ "width", OPT_COUNT, offsetof(struct gpt_params, width), "128",
	  "embedding size; must be divisible by heads", .min = 1, .max = 65536 },
	{ "heads", OPT_COUNT, offsetof(struct gpt_params, heads), "4", "attention heads per block",
	  .min = 1, .max = 4096 },
	{ "positions", OPT_COUNT, offsetof(struct gpt_params, positions), "0",
	  "number of position embeddings; 0: the context length", .max = 1e7 },
	{ "dropout", OPT_REAL, offsetof(struct gpt_params, dropout), "0",
	  "dropout rate for embeddings and residual branches", .min = 0, .max = 0.95 },
	{ "gelu", OPT_CHOICE, offsetof(struct gpt_params, gelu), "erf",
	  "exact GELU, or GPT-2's tanh approximation", .choices = gelus },
	{ 0 }
};

static const double deviation = 0.02;

/* A block under construction. */
struct block {
	struct model_builder *builder;
	const struct gpt_params *gpt;
	size_t number;
};

/* Adds layer "h.N.NAME". */
static int gpt_add(const struct block *block, const char *name, const char *kind,
		   const void *params, struct error *err)
{
	return model_add(block->builder, units_format("h.%zu.%s", block->number, name).text, kind,
			 params, err);
}

/* Ends a residual branch that began at `mark`: adds its output to its input. */
static int join(const struct block *block, int mark, const char *dropout_name, const char *name,
		struct error *err)
{
	struct dropout_params dropout = { .rate = block->gpt->dropout };

	if (dropout.rate > 0 && gpt_add(block, dropout_name, "dropout", &dropout, err) < 0)
		return -1;
	return model_join(block->builder, mark, units_format("h.%zu.%s", block->number, name).text,
			  "add", NULL, err);
}

/* Smaller initial weights at the end of residual branches, as the branches of all layers add up. */
static double last_deviation(const struct gpt_params *gpt)
{
	return deviation / sqrt(2.0 * (double)gpt->layers);
}

static int add_attention(const struct block *block, struct error *err)
{
	struct attention_params attention = { .heads = block->gpt->heads,
					      .causal = true,
					      .bias = true,
					      .deviation = deviation,
					      .last_deviation = last_deviation(block->gpt) };
	int mark = model_mark(block->builder);

	if (gpt_add(block, "ln_1", "layer_norm", NULL, err) < 0 ||
	    gpt_add(block, "attn", "attention", &attention, err) < 0)
		return -1;
	return join(block, mark, "attn.dropout", "attn.add", err);
}

static int add_feed_forward(const struct block *block, struct error *err)
{
	struct linear_params wide = { .outputs = 4 * block->gpt->width,
				      .bias = true,
				      .deviation = deviation,
				      .split = PROJECTION_BY_OUTPUTS };
	struct linear_params narrow = { .outputs = block->gpt->width,
					.bias = true,
					.deviation = last_deviation(block->gpt),
					.split = PROJECTION_BY_INPUTS };
	struct gelu_params gelu = { .approximate = block->gpt->gelu };
	int mark = model_mark(block->builder);

	if (gpt_add(block, "ln_2", "layer_norm", NULL, err) < 0 ||
	    gpt_add(block, "mlp.c_fc", "linear", &wide, err) < 0 ||
	    gpt_add(block, "mlp.gelu", "gelu", &gelu, err) < 0 ||
	    gpt_add(block, "mlp.c_proj", "linear", &narrow, err) < 0)
		return -1;
	return join(block, mark, "mlp.dropout", "mlp.add", err);
}

/* The fused head rounds differently, so only pipelines and recipes with `positions`, as those of
 * pretrained models, use it. */
static int add_head(const struct gpt_params *gpt, const struct model_env *env,
		    struct model_builder *builder, struct error *err)
{
	struct head_params fused = { .outputs = env->vocabulary, .tie = "wte.weight" };
	struct linear_params head = { .outputs = env->vocabulary, .tie = "wte.weight" };

	if (gpt->positions || env->part.stages > 1)
		return model_add_head(builder, "lm_head", &fused, err);
	if (model_add(builder, "lm_head", "linear", &head, err) < 0)
		return -1;
	return model_set_loss(builder, "softmax_cross_entropy", err);
}

static int gpt_build(const void *params, const struct model_env *env, struct model_builder *builder,
		     struct error *err)
{
	const struct gpt_params *gpt = params;
	struct embedding_params words = { .width = gpt->width, .deviation = deviation };
	struct position_params positions = { .deviation = deviation, .rows = gpt->positions };
	struct dropout_params dropout = { .rate = gpt->dropout };
	struct block block = { .builder = builder, .gpt = gpt };

	if (model_add(builder, "wte", "embedding", &words, err) < 0 ||
	    model_add(builder, "wpe", "positional_embedding", &positions, err) < 0 ||
	    (gpt->dropout > 0 && model_add(builder, "drop", "dropout", &dropout, err) < 0))
		return -1;
	model_mark_cut(builder);
	for (block.number = 0; block.number < gpt->layers; block.number++) {
		if (add_attention(&block, err) < 0 || add_feed_forward(&block, err) < 0)
			return -1;
		model_mark_cut(builder);
	}
	if (model_add(builder, "ln_f", "layer_norm", NULL, err) < 0)
		return -1;
	return add_head(gpt, env, builder, err);
}

const struct preset preset_gpt = {
	.entry = { .name = "gpt",
		   .summary = "decoder-only transformer for language modelling",
		   .options = options,
		   .params_size = sizeof(struct gpt_params) },
	.read = gpt2_weights_read,
	.adapt = gpt2_weights_adapt,
	.transposes = gpt2_weights_transposes,
	.prefix = "transformer.",
	.shortens = true,
	.extends = true,
	.splits = true,
	.build = gpt_build,
};

/*
 * Decoder-only transformer with Llama's architecture (Touvron et al., "LLaMA: open and efficient
 * foundation language models", 2023), which Qwen2 and Qwen3 vary. Tensor names and initialisation
 * are those of Transformers.
 */
#include <stdio.h>

#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/model/head.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/llama_params.h"

struct llama_params {
	size_t layers, width, mlp_width, vocabulary, sliding_window;
	bool tie;
	struct rotary_attention_params attention; /* its eps applies to all norms */
};

#define AT(member) offsetof(struct llama_params, member)

static const struct opt options[] = {
	{ "layers", OPT_COUNT, AT(layers), "4", "number of transformer blocks", .min = 1,
	  .max = 1000 },
	{ "width", OPT_COUNT, AT(width), "128", "embedding size", .min = 1, .max = 65536 },
	{ "heads", OPT_COUNT, AT(attention.heads), "4", "query heads per block", .min = 1,
	  .max = 4096 },
	{ "kv_heads", OPT_COUNT, AT(attention.kv_heads), "0",
	  "key and value heads per block; 0: as many as heads", .min = 0, .max = 4096 },
	{ "head_dim", OPT_COUNT, AT(attention.head_dim), "0",
	  "size of a head; 0: width divided by heads", .min = 0, .max = 4096 },
	{ "mlp_width", OPT_COUNT, AT(mlp_width), "0",
	  "hidden size of the feed-forward blocks; 0: 8/3 of width", .min = 0, .max = 1 << 20 },
	{ "vocabulary", OPT_COUNT, AT(vocabulary), "0",
	  "rows of the embedding; 0: the data's vocabulary size", .min = 0, .max = 1 << 24 },
	{ "tie", OPT_BOOL, AT(tie), "yes", "share the embedding's weight with the output layer" },
	{ "bias", OPT_CHOICE, AT(attention.bias), "none", "attention projections that have a bias",
	  .choices = rotary_biases },
	{ "qk_norm", OPT_BOOL, AT(attention.qk_norm), "no",
	  "apply RMS normalisation to each query and key head" },
	{ "eps", OPT_REAL, AT(attention.eps), "1e-5",
	  "added to the mean square in RMS normalisation", .min = 1e-30, .max = 1 },
	{ "sliding_window", OPT_COUNT, AT(sliding_window), "0",
	  "attention window, which the context must not exceed; 0: none" },
	{ "rope.theta", OPT_REAL, AT(attention.rope.theta), "10000",
	  "base of the rotary frequencies", .min = 2, .max = 1e15 },
	{ "rope.scaling", OPT_CHOICE, AT(attention.rope.scaling), "default",
	  "scaling of the rotary frequencies for long contexts", .choices = rope_scalings },
	{ "rope.factor", OPT_REAL, AT(attention.rope.factor), "1",
	  "divisor of the scaled frequencies", .min = 1, .max = 1e6 },
	{ "rope.original_context", OPT_COUNT, AT(attention.rope.original_context), "0",
	  "llama3, yarn: context length before scaling" },
	{ "rope.beta_slow", OPT_REAL, AT(attention.rope.beta_slow), "1",
	  "llama3, yarn: turns below which a frequency is fully scaled", .min = 1e-6, .max = 1e6 },
	{ "rope.beta_fast", OPT_REAL, AT(attention.rope.beta_fast), "32",
	  "llama3, yarn: turns above which a frequency is not scaled", .min = 1e-6, .max = 1e6 },
	{ "rope.attention_factor", OPT_REAL, AT(attention.rope.attention_factor), "0",
	  "yarn: factor of queries and keys; 0: 1 + 0.1 ln(factor)", .min = 0, .max = 100 },
	{ 0 }
};

static const double deviation = 0.02;

/* A residual branch: a normalisation, then one layer. */
struct branch {
	const char *norm, *name, *layer;
	const void *params;
};

static int add_llama_branch(struct model_builder *builder, size_t block,
			    const struct branch *branch, const struct rms_norm_params *norm,
			    struct error *err)
{
	int mark = model_mark(builder);
	char name[80];

	snprintf(name, sizeof(name), "model.layers.%zu.%s", block, branch->norm);
	if (model_add(builder, name, "rms_norm", norm, err) < 0)
		return -1;
	snprintf(name, sizeof(name), "model.layers.%zu.%s", block, branch->name);
	if (model_add(builder, name, branch->layer, branch->params, err) < 0)
		return -1;
	snprintf(name, sizeof(name), "model.layers.%zu.%s.add", block, branch->name);
	return model_join(builder, mark, name, "add", NULL, err);
}

static int check_llama_data(const struct llama_params *llama, const struct model_env *env,
			    struct error *err)
{
	if (llama->vocabulary && llama->vocabulary < env->vocabulary)
		return error_set(err,
				 "model.vocabulary (%zu) is smaller than the vocabulary of the "
				 "data (%zu tokens); use the model's own tokenizer",
				 llama->vocabulary, env->vocabulary);
	if (llama->sliding_window && llama->sliding_window < env->input.dim[0])
		return error_set(err,
				 "a sliding window (%zu) shorter than the context (%zu) is not "
				 "supported; reduce data.context, or train with model.script",
				 llama->sliding_window, env->input.dim[0]);
	return 0;
}

static int llama_build(const void *params, const struct model_env *env,
		       struct model_builder *builder, struct error *err)
{
	const struct llama_params *llama = params;
	size_t rows = llama->vocabulary ? llama->vocabulary : env->vocabulary;
	struct embedding_params words = { rows, llama->width, deviation };
	struct rms_norm_params norm = { .eps = llama->attention.eps };
	struct rotary_attention_params attention = llama->attention;
	struct gated_mlp_params mlp = { .width = llama->mlp_width, .deviation = deviation };
	struct head_params head = { .outputs = rows,
				    .tie = llama->tie ? "model.embed_tokens.weight" : NULL,
				    .deviation = deviation };
	const struct branch branches[] = {
		{ "input_layernorm", "self_attn", "rotary_attention", &attention },
		{ "post_attention_layernorm", "mlp", "gated_mlp", &mlp },
	};

	attention.deviation = deviation;
	if (check_llama_data(llama, env, err) < 0 ||
	    model_add(builder, "model.embed_tokens", "embedding", &words, err) < 0)
		return -1;
	model_mark_cut(builder);
	for (size_t block = 0; block < llama->layers; block++) {
		if (add_llama_branch(builder, block, &branches[0], &norm, err) < 0 ||
		    add_llama_branch(builder, block, &branches[1], &norm, err) < 0)
			return -1;
		model_mark_cut(builder);
	}
	if (model_add(builder, "model.norm", "rms_norm", &norm, err) < 0)
		return -1;
	return model_add_head(builder, "lm_head", &head, err);
}

const struct preset preset_llama = {
	.entry = { .name = "llama",
		   .summary = "decoder-only transformer of the Llama and Qwen families",
		   .options = options,
		   .params_size = sizeof(struct llama_params) },
	.extends = true,
	.splits = true,
	.build = llama_build,
};

/*
 * Reads weights of GPT-2 in the layouts of other programs. nanoGPT's names are ours, behind
 * "transformer."; Hugging Face's transformers, whose names are the same with or without that,
 * stores the matrices of its Conv1D layers as [inputs][outputs]. Both may hold causal masks, and
 * the last layer's weight, which is the embedding's. For llm.c's files see llmc_read.
 */
#include "runtime/model/presets/gpt2_weights.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/llmc.h"
#include "lib/checkpoint/safetensors.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/node.h"

enum { HEAD_WIDTH = 64, SMALLEST_WIDTH = 768 }; /* of GPT-2 */

/* torch.compile adds the first prefix. */
static void strip_prefixes(struct safetensors *file)
{
	static const char *const prefixes[] = { "_orig_mod.", "transformer." };

	for (size_t i = 0; i < file->count; i++)
		for (size_t k = 0; k < ARRAY_SIZE(prefixes); k++) {
			char *name = file->entries[i].name;
			size_t length = strlen(prefixes[k]);

			if (strncmp(name, prefixes[k], length) == 0)
				memmove(name, name + length, strlen(name + length) + 1);
		}
}

static int check_names(const struct safetensors *file, struct error *err)
{
	for (size_t i = 0; i < file->count; i++)
		if (safetensors_find(file, file->entries[i].name) != &file->entries[i])
			return error_set(err,
					 "tensor '%s' appears both with and without the prefix "
					 "'transformer.'; remove one of them",
					 file->entries[i].name);
	return 0;
}

static void drop(struct safetensors *file, size_t i)
{
	free(file->entries[i].name);
	file->count--;
	memmove(&file->entries[i], &file->entries[i + 1],
		(file->count - i) * sizeof(*file->entries));
}

/* Causal masks are no weights. */
static void drop_masks(struct safetensors *file)
{
	for (size_t i = file->count; i-- > 0;)
		if (path_has_suffix(file->entries[i].name, ".attn.bias") ||
		    path_has_suffix(file->entries[i].name, ".attn.masked_bias"))
			drop(file, i);
}

static int drop_head(struct safetensors *file, struct error *err)
{
	const struct safetensor *head = safetensors_find(file, "lm_head.weight");
	const struct safetensor *words = safetensors_find(file, "wte.weight");

	if (!head || !words)
		return 0;
	if (!safetensor_equal(head, words))
		return error_set(err,
				 "'lm_head.weight' differs from 'wte.weight', but preset gpt ties "
				 "them; remove 'lm_head.weight' to use 'wte.weight' for both");
	drop(file, (size_t)(head - file->entries));
	return 0;
}

/* One more than the largest number N of a tensor "h.N.". */
static size_t blocks_of(const struct safetensors *file)
{
	size_t blocks = 0, number;

	for (size_t i = 0; i < file->count; i++)
		if (sscanf(file->entries[i].name, "h.%9zu.", &number) == 1 && number >= blocks)
			blocks = number + 1;
	return blocks;
}

/* Conv1D layers are known by the one matrix that is never square: queries, keys and values. */
static bool is_conv1d(const struct safetensors *file)
{
	const struct safetensor *matrix = safetensors_find(file, "h.0.attn.c_attn.weight");

	return matrix && matrix->rank == 2 && matrix->dim[1] == 3 * matrix->dim[0];
}

/* Size of the model that a file belongs to; 0: unknown. */
struct gpt2_size {
	size_t blocks, words, positions, width, heads;
	bool tanh; /* gelu: tanh; else either */
};

/* The arrays do not say how many heads there are, nor which GELU. In the layout of Hugging Face's
 * transformers, wide models are taken for one of the four GPT-2. */
static void guess_options(struct gpt2_size *size)
{
	if (size->width < SMALLEST_WIDTH || size->width % HEAD_WIDTH != 0)
		return;
	size->heads = size->width / HEAD_WIDTH;
	size->tanh = true;
}

static struct gpt2_size size_of_file(const struct safetensors *file)
{
	const struct safetensor *words = safetensors_find(file, "wte.weight");
	const struct safetensor *positions = safetensors_find(file, "wpe.weight");
	const struct safetensor *matrix = safetensors_find(file, "h.0.attn.c_attn.weight");
	struct gpt2_size size = { .blocks = blocks_of(file) };

	if (!words || !positions || words->rank != 2 || positions->rank != 2)
		return size;
	size.words = words->dim[0];
	size.width = words->dim[1];
	size.positions = positions->dim[0];
	if (matrix && matrix->transposed)
		guess_options(&size);
	return size;
}

/* Node "h.0.NAME". */
static const struct node *first_block_of(const struct model *model, const char *name)
{
	size_t i = 0;

	while (strncmp(model->nodes[i].name, "h.0.", 4) != 0 ||
	       strcmp(model->nodes[i].name + 4, name) != 0)
		i++;
	return &model->nodes[i];
}

static struct gpt2_size size_of_model(const struct model *model)
{
	const struct tensor *words = &model->tensors[0], *positions = &model->tensors[1];
	const struct attention_params *attention = first_block_of(model, "attn")->params;
	const struct gelu_params *gelu = first_block_of(model, "mlp.gelu")->params;
	struct gpt2_size size = { .words = words->shape.dim[0],
				  .positions = positions->shape.dim[0],
				  .width = words->shape.dim[1],
				  .heads = attention->heads,
				  .tanh = gelu->approximate };

	for (size_t i = 0; i < model->node_count; i++)
		size.blocks += path_has_suffix(model->nodes[i].name, ".attn");
	return size;
}

static void suggest(struct buf *keys, const char *key, size_t value)
{
	buf_addf(keys, "%s%s: %zu", keys->length ? ", " : "", key, value);
}

/* A file for another model is one error, with the keys to set. `heads`: of a file of llm.c, else
 * 0. */
static int check_size(const struct model *model, const struct safetensors *file, size_t heads,
		      struct error *err)
{
	struct gpt2_size wanted = size_of_model(model), found = size_of_file(file);
	SCOPED_BUF struct buf keys = { 0 };

	if (found.width == 0) /* not a GPT: the comparison of names reports that */
		return 0;
	found.heads = heads ? heads : found.heads;
	if (found.blocks != wanted.blocks)
		suggest(&keys, "model.layers", found.blocks);
	if (found.width != wanted.width)
		suggest(&keys, "model.width", found.width);
	if (found.heads && found.heads != wanted.heads)
		suggest(&keys, "model.heads", found.heads);
	if ((found.tanh || heads) && !wanted.tanh)
		buf_addf(&keys, "%smodel.gelu: tanh", keys.length ? ", " : "");
	if (found.words != wanted.words)
		suggest(&keys, "data.vocabulary", found.words);
	if (found.positions < wanted.positions)
		suggest(&keys, "data.context", found.positions);
	if (keys.length)
		return error_set(err, "the weights are for a different model configuration; set %s",
				 buf_text(&keys));
	return 0;
}

/* A shorter context has the first positions. */
static void cut_positions(const struct model *model, struct safetensors *file)
{
	for (size_t i = 0; i < file->count; i++) {
		struct safetensor *tensor = &file->entries[i];

		if (strcmp(tensor->name, "wpe.weight") != 0 || tensor->rank != 2)
			continue;
		tensor->dim[0] = model->tensors[1].shape.dim[0];
		tensor->count = tensor->dim[0] * tensor->dim[1];
	}
}

bool gpt2_weights_transposes(const char *tensor)
{
	return path_has_suffix(tensor, ".c_attn.weight") ||
	       path_has_suffix(tensor, ".c_proj.weight") || path_has_suffix(tensor, ".c_fc.weight");
}

static void transpose_matrices(struct safetensors *file)
{
	for (size_t i = 0; i < file->count; i++) {
		struct safetensor *tensor = &file->entries[i];
		size_t inputs = tensor->dim[0];

		if (!gpt2_weights_transposes(tensor->name) || tensor->rank != 2)
			continue;
		tensor->dim[0] = tensor->dim[1];
		tensor->dim[1] = inputs;
		tensor->transposed = true;
	}
}

int gpt2_weights_adapt(struct safetensors *file, struct error *err)
{
	strip_prefixes(file);
	drop_masks(file);
	if (check_names(file, err) < 0 || drop_head(file, err) < 0)
		return -1;
	if (is_conv1d(file))
		transpose_matrices(file);
	return 0;
}

int gpt2_weights_read(const struct model *model, const void *bytes, size_t length,
		      struct safetensors *out, struct error *err)
{
	size_t heads = 0;

	if ((llmc_found(bytes, length) ? llmc_read(out, &heads, bytes, length, err)
				       : safetensors_read(out, bytes, length, err)) < 0)
		return -1;
	if (gpt2_weights_adapt(out, err) == 0 && check_size(model, out, heads, err) == 0) {
		cut_positions(model, out);
		return 0;
	}
	safetensors_release(out);
	return -1;
}

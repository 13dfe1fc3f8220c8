/* Token sequences: samples of `context` tokens, whose targets are the next tokens. */
#include "runtime/data/core/sequence.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/system/digest.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/text/tokenizer.h"

static uint32_t token_at(const struct row *row, size_t i)
{
	const uint8_t *at = row->start + i * row->width;

	switch (row->width) {
	case 1: return at[0];
	case 2: return (uint32_t)(at[0] | at[1] << 8);
	default:
		return at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
	}
}

uint32_t row_largest(const struct row *row)
{
	uint32_t largest = 0;

	for (size_t i = 0; i < row->count; i++) {
		uint32_t token = token_at(row, i);

		largest = token > largest ? token : largest;
	}
	return largest;
}

int row_check(const struct row *row, size_t vocabulary, const char *path, struct error *err)
{
	for (size_t i = 0; i < row->count; i++)
		if (token_at(row, i) >= vocabulary)
			return error_file(err, path,
					  ": the token at position %zu has ID %u, which is out "
					  "of range 0..%zu",
					  i + 1, token_at(row, i), vocabulary - 1);
	return 0;
}

void sequence_describe(const struct sequence_params *params, struct dataset *out)
{
	out->shape = (struct shape){ .dim = { params->length }, .rank = 1 };
	out->labels = params->length;
	out->classes = out->vocabulary;
}

/* Test samples do not overlap: no target counts twice. */
int sequence_add(const struct sequence_params *params, enum data_part part, const char *path,
		 struct mapped *file, const struct row *row, struct dataset *out, struct error *err)
{
	size_t stride = params->stride && part == DATA_TRAIN ? params->stride : params->length;

	if (row->count == 0)
		return error_file(err, path, "is empty");
	if (row->count <= params->length)
		return error_file(err, path,
				  "has only %zu %stokens, but needs more than the context "
				  "length of %zu; reduce data.context or add data",
				  row->count, part == DATA_TEST ? "test " : "", params->length);
	if (out->token_width && out->token_width != row->width)
		return error_file(
			err, path,
			"has %zu-byte tokens, but the previous files have %zu-byte tokens",
			row->width, out->token_width);
	sequence_describe(params, out);
	out->token_width = row->width;
	out->stride = stride * row->width;
	dataset_add_file(out, file, row->start, out->count);
	*file = (struct mapped){ 0 };
	out->count += (row->count - params->length - 1) / stride + 1;
	if (out->count > UINT32_MAX)
		return error_file(err, path, "yields more than %u samples; increase data.stride",
				  UINT32_MAX);
	return 0;
}

static void digest_tokens(char hex[DIGEST_HEX], const struct tokenizer *tokenizer)
{
	struct digest *digest = digest_begin();

	for (size_t i = 0; i < tokenizer_size(tokenizer); i++) {
		/* Stored models have digests without the text of unused tokens. */
		const char *word =
			tokenizer_is_unused(tokenizer, i) ? "" : tokenizer_word(tokenizer, i);

		digest_add(digest, word, strlen(word) + 1);
	}
	digest_end(digest, hex);
}

struct json *sequence_schema(const struct dataset *dataset)
{
	struct json *schema = json_object_new();
	char digest[DIGEST_HEX];

	json_add_count(schema, "vocabulary", dataset->vocabulary);
	if (dataset->tokenizer) {
		digest_tokens(digest, dataset->tokenizer);
		json_add_text(schema, "tokens_sha256", digest);
	}
	return schema;
}

/* The tokenizer of Gemma 3 ends with a token for images, which its text models have no row for. */
static bool lacks_only_image_token(const struct dataset *dataset)
{
	return dataset->vocabulary + 1 == tokenizer_size(dataset->tokenizer) &&
	       strcmp(tokenizer_word(dataset->tokenizer, dataset->vocabulary),
		      "<image_soft_token>") == 0;
}

int sequence_name_tokens(const char *path, const struct json *schema, struct dataset *out,
			 struct error *err)
{
	const char *stored = json_get_text(schema, "tokens_sha256");
	char digest[DIGEST_HEX];

	if (!path || !path[0])
		return 0;
	out->tokenizer = tokenizer_read(path, err);
	if (!out->tokenizer)
		return -1;
	if (stored) {
		digest_tokens(digest, out->tokenizer);
		if (strcmp(digest, stored) != 0)
			return error_set(
				err,
				"the tokenizer '%s' has changed since the model was trained; "
				"restore it, or set data.tokenizer to the original",
				path);
	}
	if (out->vocabulary < tokenizer_size(out->tokenizer) && !lacks_only_image_token(out))
		out->vocabulary = tokenizer_size(out->tokenizer);
	out->words = xcalloc(out->vocabulary, sizeof(*out->words));
	for (size_t i = 0; i < out->vocabulary; i++)
		out->words[i] = xstrdup(tokenizer_word(out->tokenizer, i));
	return 0;
}

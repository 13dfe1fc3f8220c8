/* Token sequences: samples of `context` tokens, whose targets are the next tokens. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_SEQUENCE_H
#define DSTRAIN_RUNTIME_DATA_CORE_SEQUENCE_H

#include "lib/config/opt.h"
#include "runtime/data/core/data.h"

/* Tokens are passed as floats, which represent integers exactly up to this value. */
enum { MOST_TOKENS = 1 << 24 };

struct sequence_params {
	size_t length, stride;
};

/* Option rows for a format whose params struct has a struct sequence_params as `field`. */
/* clang-format off */
#define SEQUENCE_OPTIONS(params, field) \
	{ "context", OPT_COUNT, offsetof(struct params, field.length), "128", \
	  "context length, in tokens", .min = 1, .max = 1 << 20 }, \
	{ "stride", OPT_COUNT, offsetof(struct params, field.stride), "0", \
	  "tokens between the starts of training sequences; 0: the context length", .min = 0, \
	  .max = 1 << 20 }
/* clang-format on */

/* Option row for the tokenizer path, for a format whose params struct has it as `field`. */
/* clang-format off */
#define TOKENIZER_OPTION(params, field) \
	{ "tokenizer", OPT_PATH, offsetof(struct params, field), "", \
	  "path to a tokenizer.json file, such as GPT-2's" }
/* clang-format on */

struct row {
	const uint8_t *start;
	size_t width; /* bytes per token: 1, 2 or 4 */
	size_t count; /* tokens */
};

uint32_t row_largest(const struct row *row);
/* Checks that all tokens are below `vocabulary`. */
int row_check(const struct row *row, size_t vocabulary, const char *path, struct error *err);

/* Adds the sequences of `row`, which points into *file, and moves *file to `out`. */
int sequence_add(const struct sequence_params *params, enum data_part part, const char *path,
		 struct mapped *file, const struct row *row, struct dataset *out,
		 struct error *err);

/* Reads the tokenizer at `path`, if one is given, and makes the vocabulary at least as large as the
 * tokenizer's. Fails if its tokens differ from those recorded in `schema`, which may be NULL. */
int sequence_name_tokens(const char *path, const struct json *schema, struct dataset *out,
			 struct error *err);
/* Sets the shape of a sample. */
void sequence_describe(const struct sequence_params *params, struct dataset *out);
/* Returns a schema with the vocabulary size and a digest of the tokenizer's tokens. */
struct json *sequence_schema(const struct dataset *dataset);

#endif

/* The normalizer of a tokenizer: NFC, and SentencePiece's treatment of spaces. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_NORMALIZER_H
#define DSTRAIN_RUNTIME_DATA_TEXT_NORMALIZER_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"

struct error;
struct json;
struct token;

/* Zeroed changes nothing. */
struct normalizer {
	bool nfc;
	bool prepend; /* put U+2581 before a text */
	bool replace; /* write U+2581 for each space */
};

/* Zeroed is valid and empty. */
struct normalizer_output {
	struct buf text;
	struct normalizer_change *changes; /* [count], in order */
	size_t count;
};

/* For component_each. */
int normalizer_read_step(void *normalizer, const struct json *step, struct error *err);
/* Fills `out`, which must be empty. Invalid UTF-8 is copied. */
void normalizer_apply(const struct normalizer *normalizer, const char *text, size_t length,
		      struct normalizer_output *out);
/* Converts the offsets of a token in the normalised text to offsets in the original. */
void normalizer_restore(const struct normalizer_output *output, struct token *token);
void normalizer_output_release(struct normalizer_output *output);

#endif

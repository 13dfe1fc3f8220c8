/* BPE tokenizers in the tokenizer.json format of Hugging Face, such as those of GPT-2, Llama and
 * Qwen. A tokenizer is read-only after loading, so threads may share it. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_TOKENIZER_H
#define DSTRAIN_RUNTIME_DATA_TEXT_TOKENIZER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "runtime/data/text/token_list.h"

struct error;
struct tokenizer;

/* A long text that arrives in parts. Zeroed is valid and empty. */
struct tokenizer_stream {
	struct buf pending; /* the caller appends to it, and releases it */
	size_t kept;	    /* bytes that the last attempt left pending */
	bool continued;	    /* the start of the text has been encoded */
};

/* Returns NULL on error. An unsupported component is refused by name. */
struct tokenizer *tokenizer_read(const char *path, struct error *err);
void tokenizer_free(struct tokenizer *tokenizer); /* may be NULL */

size_t tokenizer_size(const struct tokenizer *tokenizer);  /* one more than the largest token */
size_t tokenizer_width(const struct tokenizer *tokenizer); /* bytes per token: 2 or 4 */
/* Decodes a token: returns its bytes, which may be part of a character; "" if it has no text. */
const char *tokenizer_word(const struct tokenizer *tokenizer, size_t token);
/* Returns true for an added token that is marked as special, such as <|im_end|>. */
bool tokenizer_is_special(const struct tokenizer *tokenizer, size_t token);
/* Returns true for a token that no byte, merge or added token can produce. */
bool tokenizer_is_unused(const struct tokenizer *tokenizer, size_t token);
/* Returns the special token that ends a document, such as "<|endoftext|>", or NULL. */
const char *tokenizer_end_of_text(const struct tokenizer *tokenizer);
/* Return the tokens that the post-processor puts before a text (BOS) and after it, and their
 * number, which may be 0. Encoding never adds them. */
const uint32_t *tokenizer_prefix(const struct tokenizer *tokenizer, size_t *count);
const uint32_t *tokenizer_suffix(const struct tokenizer *tokenizer, size_t *count);

/* Appends the tokens of a whole text, like encode(text, add_special_tokens=False). Added tokens
 * in the text are recognised. */
int tokenizer_tokenize(const struct tokenizer *tokenizer, const char *text, size_t length,
		       struct token_list *out, struct error *err);
/* Removes text from stream->pending and appends its tokens, whose offsets refer to the removed
 * text. Unless `last` is set, it keeps the end, whose tokens depend on the text that follows. After
 * `last`, the stream starts a new text. */
int tokenizer_drain(const struct tokenizer *tokenizer, struct tokenizer_stream *stream, bool last,
		    struct token_list *out, struct error *err);

#endif

/* BPE tokenizers in the tokenizer.json format of Hugging Face, such as those of GPT-2, Llama and
 * Qwen. A tokenizer is read-only after loading, so threads may share it. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_TOKENIZER_H
#define DSTRAIN_RUNTIME_DATA_TEXT_TOKENIZER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct error;
struct tokenizer;

struct token {
	uint32_t id;
	/* The bytes [start, end) of the original text. Neither decreases from one token to the
	 * next. Tokens that share a character changed by normalisation each cover all of it. */
	size_t start, end;
};

struct token_list {
	struct token *items; /* [count], owned */
	size_t count, capacity;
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
/* Finds the token that decodes to `text`, preferring added tokens. Returns false if none does. */
bool tokenizer_find(const struct tokenizer *tokenizer, const char *text, uint32_t *token);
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
void token_list_release(struct token_list *list);

/* Returns the length of a prefix whose tokens do not depend on the text that follows it; 0 if none
 * is found. */
size_t tokenizer_settled(const struct tokenizer *tokenizer, const char *text, size_t length);
/* Appends the tokens of `text` as little-endian integers of tokenizer_width bytes. */
void tokenizer_encode(const struct tokenizer *tokenizer, const char *text, size_t length,
		      struct buf *out);

#endif

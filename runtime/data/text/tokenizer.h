/* Byte-level byte-pair encoding: text as tokens of a vocabulary such as GPT-2's. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_TOKENIZER_H
#define DSTRAIN_RUNTIME_DATA_TEXT_TOKENIZER_H

#include <stddef.h>
#include <stdint.h>

struct buf;
struct error;
struct tokenizer;

/* Reads a tokenizer.json of Hugging Face's tokenizers, which has to split words as GPT-2's does.
 * NULL: an error. */
struct tokenizer *tokenizer_read(const char *path, struct error *err);
void tokenizer_free(struct tokenizer *tokenizer); /* may be NULL */

size_t tokenizer_size(const struct tokenizer *tokenizer);  /* one more than the largest token */
size_t tokenizer_width(const struct tokenizer *tokenizer); /* bytes that a token needs: 2 or 4 */
/* Bytes of a token, maybe a part of a character; "" for one that has no text. */
const char *tokenizer_word(const struct tokenizer *tokenizer, size_t token);
/* Appends the tokens of a text, little-endian integers of tokenizer_width. */
void tokenizer_encode(const struct tokenizer *tokenizer, const char *text, size_t length,
		      struct buf *out);

#endif

/* The added tokens of a tokenizer, such as <|endoftext|>, which are matched before splitting. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_ADDED_TOKENS_H
#define DSTRAIN_RUNTIME_DATA_TEXT_ADDED_TOKENS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct json;
struct token;

struct added_token {
	char *text; /* owned */
	size_t length;
	uint32_t id;
	bool single_word;    /* it matches only if no word character is next to it */
	bool lstrip, rstrip; /* it absorbs the white space on that side */
};

/* Zeroed is valid and empty. */
struct added_tokens {
	struct added_token *items; /* [count], owned */
	size_t count;
	size_t longest;	  /* bytes */
	bool starts[256]; /* some token starts with this byte */
};

/* Adds a token that matches `text`, which is not empty, with the flags of its JSON `entry`. */
void added_tokens_add(struct added_tokens *tokens, uint32_t id, const char *text,
		      const struct json *entry);
/* Finds the leftmost, longest match in text[start, length). Returns false if there is none. */
bool added_tokens_find(const struct added_tokens *tokens, const char *text, size_t start,
		       size_t length, struct token *match);
void added_tokens_release(struct added_tokens *tokens);

#endif

/* Tokens with their positions in a text. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_TOKEN_LIST_H
#define DSTRAIN_RUNTIME_DATA_TEXT_TOKEN_LIST_H

#include <stddef.h>
#include <stdint.h>

struct token {
	uint32_t id;
	/* The bytes [start, end) of the original text. Neither decreases from one token to the
	 * next. Tokens that share a character changed by normalisation each cover all of it. */
	size_t start, end;
};

/* Zeroed is valid and empty. Setting `count` to 0 empties the list for reuse. */
struct token_list {
	struct token *items; /* [count], owned */
	size_t count, capacity;
};

void token_list_add(struct token_list *list, struct token token);
void token_list_release(struct token_list *list);

#endif

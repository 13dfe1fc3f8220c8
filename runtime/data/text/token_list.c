/* A growable list of tokens. */
#include "runtime/data/text/token_list.h"

#include <stdlib.h>

#include "lib/base/memory.h"

void token_list_add(struct token_list *list, struct token token)
{
	if (list->count == list->capacity) {
		list->capacity = 2 * list->capacity + 64;
		list->items = xrealloc(list->items, list->capacity, sizeof(*list->items));
	}
	list->items[list->count++] = token;
}

void token_list_release(struct token_list *list)
{
	free(list->items);
	*list = (struct token_list){ 0 };
}

/* Normalises accents, and detects spelling variants of a category. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_SPELLING_H
#define DSTRAIN_RUNTIME_DATA_TEXT_SPELLING_H

#include <stdbool.h>
#include <stddef.h>

struct buf;

/* Composes letters with their combining accents, which macOS writes separately. Stored vocabularies
 * depend on the fixed set of pairs, so this is deliberately not full NFC. */
void spelling_compose(struct buf *text);
char *spelling_casefold(const char *word); /* caller frees */

/* Finds two words that differ only in letter case, character width, white space or punctuation.
 * Signs such as '+' and '<' count as real differences. */
bool spelling_find_variants(const char *const *words, size_t count, const char **one,
			    const char **other);

#endif

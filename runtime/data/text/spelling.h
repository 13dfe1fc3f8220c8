/* Detects different spellings of one word. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_SPELLING_H
#define DSTRAIN_RUNTIME_DATA_TEXT_SPELLING_H

#include <stdbool.h>
#include <stddef.h>

struct buf;

/* Composes accents that are separate characters, as macOS writes them, with their letters. */
void spelling_compose(struct buf *text);

/* Finds two of the words that differ only in letter case, in width, or in blanks and punctuation
 * around and within them. */
bool spelling_alike(const char *const *words, size_t count, const char **one, const char **other);

#endif

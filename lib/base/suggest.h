/* Spelling suggestions for mistyped names. */
#ifndef DSTRAIN_LIB_BASE_SUGGEST_H
#define DSTRAIN_LIB_BASE_SUGGEST_H

#include <stdbool.h>
#include <stddef.h>

/* Returns the closest entry of `names`, or NULL if none is close enough. */
const char *suggest(const char *word, const char *const *names, size_t count);

/* True if the names differ only in case and in word separators, as "Region A" and region_a. */
bool suggest_same(const char *a, const char *b);
/* Maps all characters that suggest_same treats as equal to the same one. */
char suggest_fold(char c);

#endif

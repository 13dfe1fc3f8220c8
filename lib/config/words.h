/* Lists of strings, such as command lines. Each addition leaves a NULL after the last value. */
#ifndef DSTRAIN_LIB_CONFIG_WORDS_H
#define DSTRAIN_LIB_CONFIG_WORDS_H

#include "lib/config/opt.h"

struct json;

void words_take(struct opt_texts *words, char *owned);
void words_add(struct opt_texts *words, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Adds a flag with a value, unless that is NULL. */
void words_add_flag(struct opt_texts *words, const char *flag, const char *value);

bool words_equal(char *const *a, size_t a_count, char *const *b, size_t b_count);
int words_compare(const void *a, const void *b); /* strcmp for qsort and bsearch */
bool words_are_only(const struct opt_texts *words, const char *word);
bool words_json_contain(const struct json *list, const char *word); /* `list` may be NULL */

#endif

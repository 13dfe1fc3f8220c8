/* Lists of strings, such as command lines. */
#include "lib/config/words.h"

#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"

void words_take(struct opt_texts *words, char *owned)
{
	words->values = xrealloc(words->values, words->count + 2, sizeof(*words->values));
	words->values[words->count++] = owned;
	words->values[words->count] = NULL;
}

void words_add(struct opt_texts *words, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	words_take(words, xvasprintf(format, args));
	va_end(args);
}

void words_add_flag(struct opt_texts *words, const char *flag, const char *value)
{
	if (!value)
		return;
	words_take(words, xstrdup(flag));
	words_take(words, xstrdup(value));
}

bool words_equal(char *const *a, size_t a_count, char *const *b, size_t b_count)
{
	for (size_t i = 0; i < a_count && i < b_count; i++)
		if (strcmp(a[i], b[i]) != 0)
			return false;
	return a_count == b_count;
}

int words_compare(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

bool words_are_only(const struct opt_texts *words, const char *word)
{
	return words->count == 1 && strcmp(words->values[0], word) == 0;
}

bool words_json_contain(const struct json *list, const char *word)
{
	for (size_t i = 0; i < json_size(list); i++) {
		const char *text = json_text(json_at(list, i));

		if (text && strcmp(text, word) == 0)
			return true;
	}
	return false;
}

/* Finds added tokens in a text. */
#include "runtime/data/text/added_tokens.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/unicode.h"
#include "lib/base/utf8.h"
#include "runtime/data/text/token_list.h"

/* Returns the length of the first character of text[start, end) if it passes `test`, or 0. */
static size_t starts_with(bool (*test)(uint32_t), const char *text, size_t start, size_t end)
{
	uint32_t code = 0;
	size_t length = start < end
				? utf8_next((const unsigned char *)text + start, end - start, &code)
				: 0;

	return length && test(code) ? length : 0;
}

/* Like starts_with, for the last character. */
static size_t ends_with(bool (*test)(uint32_t), const char *text, size_t start, size_t end)
{
	for (size_t length = 1; length <= 4 && length <= end - start; length++)
		if (starts_with(test, text, end - length, end) == length)
			return length;
	return 0;
}

static const struct added_token *longest_at(const struct added_tokens *tokens, const char *text,
					    size_t left)
{
	const struct added_token *best = NULL;

	for (size_t i = 0; i < tokens->count; i++) {
		const struct added_token *token = &tokens->items[i];

		if (token->length <= left && (!best || token->length > best->length) &&
		    memcmp(text, token->text, token->length) == 0)
			best = token;
	}
	return best;
}

void added_tokens_add(struct added_tokens *tokens, uint32_t id, const char *text,
		      const struct json *entry)
{
	ARRAY_APPEND(
		tokens->items, tokens->count,
		(struct added_token){ .text = xstrdup(text),
				      .length = strlen(text),
				      .id = id,
				      .single_word = json_get_bool(entry, "single_word", false),
				      .lstrip = json_get_bool(entry, "lstrip", false),
				      .rstrip = json_get_bool(entry, "rstrip", false) });
	tokens->starts[(unsigned char)text[0]] = true;
	if (tokens->longest < strlen(text))
		tokens->longest = strlen(text);
}

bool added_tokens_find(const struct added_tokens *tokens, const char *text, size_t start,
		       size_t length, struct token *match)
{
	for (size_t at = start, end, step; at < length; at = end) {
		const struct added_token *token =
			tokens->starts[(unsigned char)text[at]]
				? longest_at(tokens, text + at, length - at)
				: NULL;

		end = at + (token ? token->length : 1);
		if (!token ||
		    (token->single_word && (ends_with(unicode_is_word, text, 0, at) ||
					    starts_with(unicode_is_word, text, end, length))))
			continue;
		while (token->lstrip && (step = ends_with(unicode_is_space, text, start, at)))
			at -= step;
		while (token->rstrip && (step = starts_with(unicode_is_space, text, end, length)))
			end += step;
		*match = (struct token){ token->id, at, end };
		return true;
	}
	return false;
}

void added_tokens_release(struct added_tokens *tokens)
{
	for (size_t i = 0; i < tokens->count; i++)
		free(tokens->items[i].text);
	free(tokens->items);
	*tokens = (struct added_tokens){ 0 };
}

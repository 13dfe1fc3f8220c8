/* Normalises text, and records each change so that offsets can refer to the original. */
#include "runtime/data/text/normalizer.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/unicode.h"
#include "lib/base/utf8.h"
#include "runtime/data/text/bpe.h"
#include "runtime/data/text/component.h"
#include "runtime/data/text/token_list.h"

/* The original bytes [from, from_end) became the normalised bytes [to, to_end). */
struct normalizer_change {
	size_t from, from_end, to, to_end;
};

int normalizer_read_step(void *normalizer, const struct json *step, struct error *err)
{
	struct normalizer *n = normalizer;

	if (json_has_text(step, "type", "NFC"))
		n->nfc = true;
	else if (json_has_text(step, "type", "Prepend") && !n->prepend &&
		 json_has_text(step, "prepend", BPE_SPACE))
		n->prepend = true;
	else if (json_has_text(step, "type", "Replace") &&
		 json_has_text(json_get(step, "pattern"), "String", " ") &&
		 json_has_text(step, "content", BPE_SPACE))
		n->replace = true;
	else
		return component_refuse(err, "the normalizer '%s'", component_type(step));
	return 0;
}

/* Only marks, and the vowels and final consonants of Hangul, combine with what precedes them. */
static bool is_combining(uint32_t code)
{
	return code >= 0x300 &&
	       (unicode_class(code) == UNICODE_MARK || (code >= 0x1161 && code <= 0x1175) ||
		(code >= 0x11a8 && code <= 0x11c2));
}

/* Returns the length of a character with all that combine with it; 1 for an invalid byte. */
static size_t cluster_length(const unsigned char *text, size_t left)
{
	uint32_t code;
	size_t length = utf8_next(text, left, &code), step;

	if (length == 0)
		return 1;
	while (length < left && (step = utf8_next(text + length, left - length, &code)) &&
	       is_combining(code))
		length += step;
	return length;
}

static void add_change(struct normalizer_output *out, size_t from, size_t from_end, size_t to)
{
	ARRAY_APPEND(out->changes, out->count,
		     (struct normalizer_change){ from, from_end, to, out->text.length });
}

/* Returns the last change that starts before the normalised offset `limit`, or an empty one. */
static struct normalizer_change change_before(const struct normalizer_output *output, size_t limit)
{
	size_t low = 0, high = output->count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (output->changes[middle].to < limit)
			low = middle + 1;
		else
			high = middle;
	}
	return low ? output->changes[low - 1] : (struct normalizer_change){ 0 };
}

void normalizer_apply(const struct normalizer *n, const char *text, size_t length,
		      struct normalizer_output *out)
{
	if (n->prepend && length > 0) {
		buf_add(&out->text, BPE_SPACE, strlen(BPE_SPACE));
		add_change(out, 0, 0, 0);
	}
	if (!n->nfc && !n->replace) {
		buf_add(&out->text, text, length);
		return;
	}
	for (size_t at = 0, step; at < length; at += step) {
		size_t to = out->text.length;

		step = 1;
		if (n->replace && text[at] == ' ')
			buf_add(&out->text, BPE_SPACE, strlen(BPE_SPACE));
		else if (n->nfc &&
			 (step = cluster_length((const unsigned char *)text + at, length - at)) > 1)
			unicode_add_nfc(&out->text, text + at, step);
		else
			buf_add(&out->text, text + at, 1);
		if (out->text.length - to != step ||
		    memcmp(out->text.data + to, text + at, step) != 0)
			add_change(out, at, at + step, to);
	}
}

void normalizer_restore(const struct normalizer_output *output, struct token *token)
{
	struct normalizer_change first = change_before(output, token->start + 1),
				 last = change_before(output, token->end);

	token->start = token->start < first.to_end ? first.from
						   : first.from_end + (token->start - first.to_end);
	token->end = last.from_end + (token->end < last.to_end ? 0 : token->end - last.to_end);
}

void normalizer_output_release(struct normalizer_output *output)
{
	buf_release(&output->text);
	free(output->changes);
	*output = (struct normalizer_output){ 0 };
}

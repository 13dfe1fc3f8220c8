/* Vocabulary: a hash table of words and their numbers. */
#include "runtime/data/text/vocabulary.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/hash.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/unicode.h"
#include "lib/base/utf8.h"

enum { FIRST_CAPACITY = 1024 };

static size_t hash(const char *text, size_t length)
{
	uint64_t h = hash_add(HASH_EMPTY, text, length);

	return (size_t)(h ^ h >> 32);
}

/* The slot of a word, or the free one for it. The table is never full. */
static uint32_t *slot_of(const struct vocabulary *v, const char *text, size_t length)
{
	for (size_t at = hash(text, length);; at++) {
		uint32_t *slot = &v->slots[at & (v->capacity - 1)];
		const struct word *word = *slot ? &v->words[*slot - 1] : NULL;

		if (!word || (word->length == length && memcmp(word->text, text, length) == 0))
			return slot;
	}
}

static void fill_slots(struct vocabulary *v)
{
	memset(v->slots, 0, v->capacity * sizeof(*v->slots));
	for (size_t i = 0; i < v->count; i++)
		*slot_of(v, v->words[i].text, v->words[i].length) = (uint32_t)i + 1;
}

static void vocabulary_grow(struct vocabulary *v)
{
	if (2 * (v->count + 1) <= v->capacity)
		return;
	v->capacity = v->capacity ? 2 * v->capacity : FIRST_CAPACITY;
	v->slots = xrealloc(v->slots, v->capacity, sizeof(*v->slots));
	fill_slots(v);
}

uint32_t vocabulary_add(struct vocabulary *v, const char *text, size_t length)
{
	uint32_t *slot;

	vocabulary_grow(v);
	slot = slot_of(v, text, length);
	if (!*slot) {
		ARRAY_APPEND(v->words, v->count,
			     (struct word){ .text = xstrndup(text, length), .length = length });
		*slot = (uint32_t)v->count;
	}
	v->words[*slot - 1].times++;
	return *slot - 1;
}

static int vocabulary_compare(const void *a, const void *b)
{
	const struct word *x = a, *y = b;

	if (x->times != y->times)
		return x->times < y->times ? 1 : -1;
	return strcmp(x->text, y->text);
}

void vocabulary_rank(struct vocabulary *v, size_t most)
{
	if (v->count == 0)
		return;
	qsort(v->words, v->count, sizeof(*v->words), vocabulary_compare);
	while (v->count > most)
		free(v->words[--v->count].text);
	fill_slots(v);
}

void vocabulary_copy_ranked(struct vocabulary *out, const struct vocabulary *counted, size_t most)
{
	for (size_t i = 0; i < counted->count; i++) {
		const struct word *word = &counted->words[i];

		if (word->times == 0)
			continue;
		vocabulary_add(out, word->text, word->length);
		out->words[out->count - 1].times = word->times;
	}
	vocabulary_rank(out, most);
}

uint32_t vocabulary_find(const struct vocabulary *v, const char *text, size_t length)
{
	uint32_t number = v->count ? *slot_of(v, text, length) : 0;

	return number ? number - 1 : VOCABULARY_NONE;
}

bool vocabulary_has(const struct vocabulary *v, const char *text)
{
	return vocabulary_find(v, text, strlen(text)) != VOCABULARY_NONE;
}

void vocabulary_release(struct vocabulary *v)
{
	for (size_t i = 0; i < v->count; i++)
		free(v->words[i].text);
	free(v->words);
	free(v->slots);
	*v = (struct vocabulary){ 0 };
}

/* Reads the letter or digit at `at`, or a mark that belongs to the letter before it, and folds its
 * case; 0: neither, or the NUL that ends the text. */
static uint32_t next_letter(const char *at, bool begun, size_t *length)
{
	uint32_t code = (unsigned char)*at, small = code | 0x20;
	enum unicode_class class;

	*length = 1;
	if (code < 0x80) /* fast path */
		return small >= 'a' && small <= 'z' ? small : code >= '0' && code <= '9' ? code : 0;
	*length = utf8_next((const unsigned char *)at, 4, &code);
	if (*length == 0) {
		*length = 1;
		return 0;
	}
	class = unicode_class(code);
	return class == UNICODE_OTHER || (class == UNICODE_MARK && !begun) ? 0
									   : unicode_casefold(code);
}

/* Kana and Han ideographs. Stored vocabularies depend on these ranges. */
static bool is_cjk(uint32_t code)
{
	return (code >= 0x3040 && code <= 0x30ff) || (code >= 0x3400 && code <= 0x9fff) ||
	       (code >= 0xf900 && code <= 0xfaff) || (code >= 0xff66 && code <= 0xff9f) ||
	       (code >= 0x20000 && code <= 0x323af);
}

static char *next_word(char **next, size_t *length, bool splits_cjk)
{
	char *at = *next, *word = NULL, *end = NULL;

	for (size_t step; *at; at += step) {
		uint32_t letter = next_letter(at, word != NULL, &step);
		bool single = splits_cjk && is_cjk(letter);

		if ((letter == 0 || single) && word)
			break;
		if (letter == 0)
			continue;
		if (!word)
			word = end = at;
		if (letter < 0x80)
			*end++ = (char)letter;
		else
			end += utf8_put((unsigned char *)end, letter);
		if (single) {
			at += step;
			break;
		}
	}
	*next = at;
	if (!word)
		return NULL;
	*length = (size_t)(end - word);
	memset(end, ' ', (size_t)(at - end)); /* blanks, as the text is read again */
	return word;
}

char *vocabulary_word(char **next, size_t *length)
{
	return next_word(next, length, false);
}

char *vocabulary_word_cjk(char **next, size_t *length)
{
	return next_word(next, length, true);
}

static int is_of_word(char c)
{
	return isalnum((unsigned char)c) || (unsigned char)c > 127;
}

char *vocabulary_word_ascii(char **next, size_t *length)
{
	char *at = *next, *word;

	while (*at && !is_of_word(*at))
		at++;
	for (word = at; is_of_word(*at); at++)
		*at = (char)tolower((unsigned char)*at);
	*next = at;
	*length = (size_t)(at - word);
	return *length ? word : NULL;
}

/* Invalid bytes count as white space. */
static void add_folded(struct buf *out, const char *text)
{
	buf_add(out, " ", 1);
	for (size_t step; *text; text += step ? step : 1) {
		unsigned char bytes[4];
		uint32_t code;

		step = utf8_next((const unsigned char *)text, 4, &code);
		if (step && !unicode_is_space(code))
			buf_add(out, bytes, utf8_put(bytes, unicode_casefold(code)));
		else
			buf_add(out, " ", out->data[out->length - 1] != ' ');
	}
	buf_add(out, " ", out->data[out->length - 1] != ' ');
}

static const char *skip_character(const char *at)
{
	while ((*++at & 0xc0) == 0x80)
		;
	return at;
}

void vocabulary_ngrams(const char *text, size_t longest, vocabulary_visit *visit, void *arg)
{
	SCOPED_BUF struct buf folded = { 0 };

	add_folded(&folded, text);
	if (folded.length == 1)
		return;
	for (const char *start = buf_text(&folded); *start; start = skip_character(start)) {
		const char *end = start;

		for (size_t n = 0; n < longest && *end; n++) {
			end = skip_character(end);
			visit(arg, start, (size_t)(end - start));
		}
	}
}

/* Detects different spellings of one word. */
#include "runtime/data/text/spelling.h"

#include <ctype.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/unicode.h"
#include "lib/base/utf8.h"
#include "lib/config/words.h"

/* Unicode's canonical compositions for European languages: each letter, then the letter with the
 * accent. */
static const struct {
	uint32_t accent;
	const char *pairs;
} compositions[] = {
	{ 0x300, "AÀEÈIÌOÒUÙaàeèiìoòuù" },
	{ 0x301, "AÁCĆEÉIÍLĹNŃOÓRŔSŚUÚYÝZŹaácćeéiílĺnńoórŕsśuúyýzź" },
	{ 0x302, "AÂCĈEÊGĜHĤIÎJĴOÔSŜUÛWŴYŶaâcĉeêgĝhĥiîjĵoôsŝuûwŵyŷ" },
	{ 0x303, "AÃIĨNÑOÕUŨaãiĩnñoõuũ" },
	{ 0x304, "AĀEĒIĪOŌUŪaāeēiīoōuū" },
	{ 0x306, "AĂGĞUŬИЙaăgğuŭий" },
	{ 0x307, "CĊEĖGĠIİZŻcċeėgġzż" },
	{ 0x308, "AÄEËIÏOÖUÜYŸЕЁaäeëiïoöuüyÿеё" },
	{ 0x30a, "AÅUŮaåuů" },
	{ 0x30b, "OŐUŰoőuű" },
	{ 0x30c, "CČDĎEĚNŇRŘSŠTŤZŽcčdďeěnňrřsštťzž" },
	{ 0x327, "CÇGĢKĶLĻNŅRŖSŞTŢcçgģkķlļnņrŗsştţ" },
	{ 0x328, "AĄEĘIĮUŲaąeęiįuų" },
};

/* The composed letter; 0: there is none. */
static uint32_t compose(uint32_t letter, uint32_t accent)
{
	for (size_t i = 0; i < ARRAY_SIZE(compositions); i++) {
		const unsigned char *at = (const unsigned char *)compositions[i].pairs;
		uint32_t plain, accented;

		while (compositions[i].accent == accent && *at) {
			at += utf8_next(at, 4, &plain);
			at += utf8_next(at, 4, &accented);
			if (plain == letter)
				return accented;
		}
	}
	return 0;
}

void spelling_compose(struct buf *text)
{
	enum { ACCENT = 0xcc }; /* first byte of all these accents */
	unsigned char *start = (unsigned char *)text->data, *from = start, *to = start, *end,
		      *accent;

	if (text->length == 0)
		return;
	end = start + text->length;
	while ((accent = memchr(from, ACCENT, (size_t)(end - from))) && accent + 1 < end) {
		uint32_t before = 0, code = 0, both;
		unsigned char *letter;

		memmove(to, from, (size_t)(accent + 2 - from));
		letter = to += accent - from;
		from = accent + 2;
		while (letter > start && (*--letter & 0xc0) == 0x80)
			;
		utf8_next(to, 2, &code);
		if (letter < to)
			utf8_next(letter, (size_t)(to - letter), &before);
		both = compose(before, code);
		to = both ? letter + utf8_put(letter, both) : to + 2;
	}
	if (to != from)
		memmove(to, from, (size_t)(end - from) + 1);
	text->length -= (size_t)(from - to);
}

char *spelling_casefold(const char *word)
{
	const unsigned char *at = (const unsigned char *)word;
	unsigned char *folded = (unsigned char *)xstrdup(word), *to = folded;
	size_t length = strlen(word), taken;
	uint32_t code;

	for (; length > 0 && (taken = utf8_next(at, length, &code)) > 0; length -= taken) {
		to += utf8_put(to, unicode_casefold(code));
		at += taken;
	}
	memcpy(to, at, length + 1);
	return (char *)folded;
}

struct folded {
	char *text; /* first, for words_compare */
	const char *word;
};

/* True for symbols that distinguish categories, as in "+ve" and "-ve", "C" and "C#", or "<5" and
 * ">5". Within a word, a hyphen or a point is only punctuation, unless it is between digits. */
static bool is_significant(uint32_t code, char before, char after)
{
	if (code == '-' && (!before || !after))
		return true;
	if (code == '-' || code == '.')
		return isdigit((unsigned char)before) && isdigit((unsigned char)after);
	return code < 0x80 ? strchr("+#*<=>", (int)code) != NULL
			   : code >= 0x2200 && code <= 0x22ff; /* mathematical operators */
}

/* Reduces a word to its significant symbols, digits and case-folded letters. */
static char *fold(const char *word)
{
	const unsigned char *at = (const unsigned char *)word;
	size_t length = strlen(word), taken;
	struct buf out = { 0 };
	uint32_t code;

	for (; length > 0 && (taken = utf8_next(at, length, &code)) > 0; length -= taken) {
		unsigned char bytes[4];

		if (code >= 0xff01 && code <= 0xff5e) /* full width */
			code -= 0xfee0;
		if (unicode_class(code) == UNICODE_LETTER ||
		    unicode_class(code) == UNICODE_NUMBER ||
		    is_significant(code, out.length ? (char)at[-1] : '\0', (char)at[taken]))
			buf_add(&out, bytes, utf8_put(bytes, unicode_casefold(code)));
		at += taken;
	}
	return buf_take(&out);
}

bool spelling_find_variants(const char *const *words, size_t count, const char **one,
			    const char **other)
{
	SCOPED_FREE struct folded *folded = xcalloc(count, sizeof(*folded));
	bool found = false;

	for (size_t i = 0; i < count; i++)
		folded[i] = (struct folded){ .text = fold(words[i]), .word = words[i] };
	qsort(folded, count, sizeof(*folded), words_compare);
	for (size_t i = 1; i < count && !found; i++) {
		found = folded[i].text[0] && strcmp(folded[i - 1].text, folded[i].text) == 0;
		*one = folded[i - 1].word;
		*other = folded[i].word;
	}
	for (size_t i = 0; i < count; i++)
		free(folded[i].text);
	return found;
}

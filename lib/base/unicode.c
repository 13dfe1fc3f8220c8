/* Character classes and case folding from utf8proc, pinned to Unicode 14. */
#include "lib/base/unicode.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utf8proc.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"

enum { ZERO_WIDTH_NON_JOINER = 0x200c, ZERO_WIDTH_JOINER = 0x200d };

/* These ranges contain every letter, number and mark that Unicode 15.0 to 17.0 added, and none of
 * Unicode 14. To support a later version, add its ranges here and its number to check_version. */
/* clang-format off */
static const uint32_t added[][2] = {
	{0x88f, 0x897}, {0xc5c, 0xc5c}, {0xcdc, 0xcdc}, {0xcf3, 0xcf3}, {0xece, 0xece},
	{0x1acf, 0x1aeb}, {0x1c89, 0x1c8a}, {0xa7cb, 0xa7cf}, {0xa7d2, 0xa7d2},
	{0xa7d4, 0xa7d4}, {0xa7da, 0xa7f1}, {0x105c0, 0x105f3}, {0x10940, 0x10959},
	{0x10d40, 0x10d85}, {0x10ec2, 0x10eff}, {0x1123f, 0x11241}, {0x11380, 0x113e2},
	{0x116d0, 0x116e3}, {0x11b60, 0x11bf9}, {0x11db0, 0x11de9}, {0x11f00, 0x11f5a},
	{0x1342f, 0x143fa}, {0x16100, 0x16139}, {0x16d40, 0x16d79}, {0x16ea0, 0x16ed3},
	{0x16ff2, 0x16ff6}, {0x187f8, 0x187ff}, {0x18cff, 0x18cff}, {0x18d09, 0x18df2},
	{0x1b132, 0x1b132}, {0x1b155, 0x1b155}, {0x1ccf0, 0x1ccf9}, {0x1d2c0, 0x1d2d3},
	{0x1df25, 0x1df2a}, {0x1e030, 0x1e08f}, {0x1e4d0, 0x1e6ff}, {0x2b739, 0x2b73f},
	{0x2cea2, 0x2cead}, {0x2ebf0, 0x2ee5d}, {0x31350, 0x33479},
};
/* clang-format on */

static void check_version(void)
{
	const char *version = utf8proc_unicode_version();

	if (strcmp(version, "14.") < 0 || strcmp(version, "17.1") >= 0)
		fprintf(stderr,
			"dstrain: warning: this build's utf8proc has Unicode %s, so rare "
			"characters may be tokenised differently than in other builds; rebuild "
			"with utf8proc 2.7 to 2.11\n",
			version);
}

static int compare_range(const void *key, const void *item)
{
	const uint32_t *code = key, *range = item;

	return *code < range[0] ? -1 : *code > range[1];
}

static utf8proc_category_t category_in_unicode_14(uint32_t code)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	if (code >= 0x80)
		pthread_once(&once, check_version);
	if (code >= added[0][0] &&
	    bsearch(&code, added, ARRAY_SIZE(added), sizeof(*added), compare_range))
		return UTF8PROC_CATEGORY_CN;
	return utf8proc_category((int32_t)code);
}

enum unicode_class unicode_class(uint32_t code)
{
	utf8proc_category_t category = category_in_unicode_14(code);

	if (category >= UTF8PROC_CATEGORY_LU && category <= UTF8PROC_CATEGORY_LO)
		return UNICODE_LETTER;
	if (category >= UTF8PROC_CATEGORY_ND && category <= UTF8PROC_CATEGORY_NO)
		return UNICODE_NUMBER;
	if ((category >= UTF8PROC_CATEGORY_MN && category <= UTF8PROC_CATEGORY_ME) ||
	    code == ZERO_WIDTH_NON_JOINER || code == ZERO_WIDTH_JOINER)
		return UNICODE_MARK;
	return UNICODE_OTHER;
}

bool unicode_is_space(uint32_t code)
{
	return (code >= 9 && code <= 13) || code == ' ' || code == 0x85 || code == 0xa0 ||
	       code == 0x1680 || (code >= 0x2000 && code <= 0x200a) || code == 0x2028 ||
	       code == 0x2029 || code == 0x202f || code == 0x205f || code == 0x3000;
}

bool unicode_is_word(uint32_t code)
{
	utf8proc_category_t category = utf8proc_category((int32_t)code);

	return category == UTF8PROC_CATEGORY_PC ||
	       (unicode_class(code) != UNICODE_OTHER && category != UTF8PROC_CATEGORY_NO);
}

void unicode_add_nfc(struct buf *out, const char *text, size_t length)
{
	SCOPED_FREE utf8proc_uint8_t *composed = NULL;
	utf8proc_ssize_t count =
		utf8proc_map((const utf8proc_uint8_t *)text, (utf8proc_ssize_t)length, &composed,
			     UTF8PROC_STABLE | UTF8PROC_COMPOSE);

	if (count < 0) /* the text is valid UTF-8, so memory has run out */
		abort();
	buf_add(out, composed, (size_t)count);
}

size_t unicode_width(const char *text, size_t length)
{
	size_t width = 0;
	uint32_t code;

	for (size_t at = 0, bytes; at < length; at += bytes ? bytes : 1) {
		bytes = utf8_next((const unsigned char *)text + at, length - at, &code);
		width += bytes > 1 ? (size_t)utf8proc_charwidth((int32_t)code) : 1;
	}
	return width;
}

uint32_t unicode_casefold(uint32_t code)
{
	utf8proc_category_t category = category_in_unicode_14(code);
	int32_t folded;

	/* One mark, the Greek iota subscript, would fold to a letter. */
	if (category == UTF8PROC_CATEGORY_CN || category == UTF8PROC_CATEGORY_MN)
		return code;
	/* Full case folding, which unites both sigmas; lower case where it would give several code
	 * points. */
	if (utf8proc_decompose_char((int32_t)code, &folded, 1, UTF8PROC_CASEFOLD, NULL) != 1)
		folded = utf8proc_tolower((int32_t)code);
	/* These two lower-case letters are longer in UTF-8 than their capitals. */
	if (folded == 0x2c65 || folded == 0x2c66)
		folded = utf8proc_toupper(folded);
	return (uint32_t)folded;
}

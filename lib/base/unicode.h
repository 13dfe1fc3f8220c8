/* Character classes and case folding of Unicode 14, independent of the locale and of the version of
 * utf8proc: stored vocabularies depend on them, so the results must never change. */
#ifndef DSTRAIN_LIB_BASE_UNICODE_H
#define DSTRAIN_LIB_BASE_UNICODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;

enum unicode_class {
	UNICODE_OTHER,
	UNICODE_LETTER,
	UNICODE_NUMBER,
	UNICODE_MARK, /* an accent, vowel sign or joiner, which continues a word */
};

enum unicode_class unicode_class(uint32_t code);
bool unicode_is_space(uint32_t code); /* the property White_Space */
bool unicode_is_word(uint32_t code);  /* a letter, digit, mark or connector such as '_' */
/* Appends the normalisation form C of valid UTF-8. This uses utf8proc's version of Unicode. */
void unicode_add_nfc(struct buf *out, const char *text, size_t length);
/* Counts terminal columns, by utf8proc's version of Unicode: 2 for a wide character, 0 for a
 * combining mark, 1 for an invalid byte. */
size_t unicode_width(const char *text, size_t length);
/* Maps all cases of a letter to one code point, whose UTF-8 encoding is never longer than that of
 * `code`, so that text can be folded in place. */
uint32_t unicode_casefold(uint32_t code);

#endif

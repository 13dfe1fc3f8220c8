/* What a word of a text is, in any script and any case. */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/unicode.h"
#include "lib/base/utf8.h"
#include "runtime/data/text/vocabulary.h"

typedef char *next_word(char **next, size_t *length);

static void assert_words(next_word *cut, const char *text, const char *expected)
{
	struct buf copy = { 0 };

	buf_add(&copy, text, strlen(text));
	for (int pass = 0; pass < 2; pass++) { /* a text is read twice: to learn it, to encode it */
		struct buf words = { 0 };
		char *next = copy.data, *word;
		size_t length;

		while ((word = cut(&next, &length)))
			buf_addf(&words, "%s%.*s", words.length ? "|" : "", (int)length, word);
		assert_string_equal(buf_text(&words), expected);
		buf_release(&words);
	}
	buf_release(&copy);
}

static void words_are_letters_and_digits_of_any_script(void **state)
{
	static const char *const texts[][2] = {
		{ "", "" },
		{ " ,. ", "" },
		{ "Go now, 4 times!", "go|now|4|times" },
		{ "\u00dcBEL \u041f\u0420\u0418\u0412\u0415\u0422 \u039f\u0394\u039f\u03a3",
		  "\u00fcbel|\u043f\u0440\u0438\u0432\u0435\u0442|\u03bf\u03b4\u03bf\u03c3" },
		{ "\u03bf\u03b4\u03cc\u03c2", "\u03bf\u03b4\u03cc\u03c3" },
		{ "\u201cgo\u201d now\u2026 \u2013 \u00abgo\u00bb", "go|now|go" },
		{ "a\u00a0b\u202fc\u3000d\u200be", "a|b|c|d|e" },
		{ "\u4eca\u5929\uff0c\u660e\u5929\u3002", "\u4eca\u5929|\u660e\u5929" },
		{ "\u0928\u092e\u0938\u094d\u0924\u0947", "\u0928\u092e\u0938\u094d\u0924\u0947" },
		{ "\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645",
		  "\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645" },
		{ "ok \u2764\ufe0f \U0001f468\u200d\U0001f469", "ok" },
		{ "5\u212a and \u023a",
		  "5k|and|\u023a" }, /* shorter, and not longer, than before */
		{ "\u2c65", "\u023a" },
		{ "\u0130z \u1e9e\u00df \ufb01", "iz|\u00df\u00df|\ufb01" },
		{ "a\U00031350b\u0cf3c", "a|b|c" }, /* a letter and a mark of Unicode 15 */
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		assert_words(vocabulary_word, texts[i][0], texts[i][1]);
}

static void chinese_and_japanese_are_split_by_character(void **state)
{
	(void)state;
	assert_words(vocabulary_word_cjk, "USB\u5f88\u597d2x\u3002\u3059\u30ad \uc88b\ub2e4",
		     "usb|\u5f88|\u597d|2x|\u3059|\u30ad|\uc88b\ub2e4");
	assert_words(vocabulary_word, "USB\u5f88\u597d", "usb\u5f88\u597d");
}

static void version_1_has_words_of_bytes(void **state)
{
	(void)state;
	assert_words(vocabulary_word_ascii, "\u00dcBEL, \u201cGo\u201d",
		     "\u00dcbel|\u201cgo\u201d");
}

static void case_folding_is_idempotent_and_never_grows_text(void **state)
{
	(void)state;
	for (uint32_t code = 1; code <= UTF8_MOST; code++) {
		unsigned char bytes[2][4];
		uint32_t letter = unicode_casefold(code);

		assert_int_equal(unicode_casefold(letter), letter);
		assert_true(utf8_put(bytes[0], letter) <= utf8_put(bytes[1], code));
		assert_true(unicode_class(code) == unicode_class(letter));
	}
}

/* Stored vocabularies were built with these classes and this folding. The expected value is the
 * FNV-1a digest of the Unicode 14 tables that dstrain 0.1.0 contained; if a new utf8proc changes
 * it, extend `added` in unicode.c and keep the value. */
static void every_code_point_is_classified_and_folded_as_in_stored_vocabularies(void **state)
{
	uint64_t digest = 14695981039346656037u;

	(void)state;
	for (uint32_t code = 0; code <= UTF8_MOST; code++)
		digest = (digest ^ (unicode_casefold(code) << 2 | unicode_class(code))) *
			 1099511628211u;
	assert_int_equal(digest, 0xa689ce551e12184f);
}

static void list_term(void *list, const char *term, size_t length)
{
	buf_addf(list, "%.*s|", (int)length, term);
}

static void ngrams_are_characters_of_the_folded_text(void **state)
{
	static const char *const texts[][2] = {
		{ "", "" },
		{ " \t\xff", "" },
		{ "\u00c9/", " | \u00e9|\u00e9|\u00e9/|/|/ | |" },
		{ "\n\u0e14\u00a0 B\xe0 ", " | \u0e14|\u0e14|\u0e14 | | b|b|b | |" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		struct buf list = { 0 };

		vocabulary_ngrams(texts[i][0], 2, list_term, &list);
		assert_string_equal(buf_text(&list), texts[i][1]);
		buf_release(&list);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ngrams_are_characters_of_the_folded_text),
		cmocka_unit_test(words_are_letters_and_digits_of_any_script),
		cmocka_unit_test(chinese_and_japanese_are_split_by_character),
		cmocka_unit_test(version_1_has_words_of_bytes),
		cmocka_unit_test(case_folding_is_idempotent_and_never_grows_text),
		cmocka_unit_test(
			every_code_point_is_classified_and_folded_as_in_stored_vocabularies),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

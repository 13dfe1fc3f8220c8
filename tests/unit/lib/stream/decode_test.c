/* Texts of other encodings than UTF-8. */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/stream/decode.h"

#define TEXT(bytes)                      \
	{                                \
		bytes, sizeof(bytes) - 1 \
	}

struct text {
	const char *bytes;
	size_t length;
};

static int decode(struct buf *out, const struct text *text, struct error *err)
{
	*out = (struct buf){ 0 };
	buf_add(out, text->bytes, text->length);
	return decode_text(out, "x.csv", err);
}

static void every_usual_encoding_gives_the_same_text(void **state)
{
	static const struct text texts[] = {
		TEXT("M\xc3\xbcnchen 7\n"),
		TEXT("\xef\xbb\xbfM\xc3\xbcnchen 7\n"),
		TEXT("M\xfcnchen 7\n"),
		TEXT("M\xc3\xbcnchen 7\r"),
		TEXT("\xff\xfeM\0\xfc\0n\0c\0h\0e\0n\0 \0007\0\n\0"),
		TEXT("\xfe\xff\0M\0\xfc\0n\0c\0h\0e\0n\0 \0007\0\n"),
		TEXT("M\0\xfc\0n\0c\0h\0e\0n\0 \0007\0\n\0"),
		TEXT("\0M\0\xfc\0n\0c\0h\0e\0n\0 \0007\0\n"),
	};
	struct error err;
	struct buf out;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_int_equal(decode(&out, &texts[i], &err), 0);
		assert_string_equal(buf_text(&out), "M\xc3\xbcnchen 7\n");
		assert_int_equal(out.length, 11);
		buf_release(&out);
	}
}

static void western_signs_are_read(void **state)
{
	static const struct text text =
		TEXT("don\x92t, \x80 5, caf\xe9\x97r\xe9\x65r, 7 \xb5g/m\xb3, cr\xe9\xe9");
	struct error err;
	struct buf out;

	(void)state;
	assert_int_equal(decode(&out, &text, &err), 0);
	assert_string_equal(buf_text(&out), "don’t, € 5, café—réer, 7 µg/m³, créé");
	buf_release(&out);
}

static void every_unicode_character_is_read(void **state)
{
	static const struct text texts[] = {
		TEXT("\xff\xfe\0\0a\0\0\0\x1e\xf6\1\0"),
		TEXT("\0\0\xfe\xff\0\0\0a\0\1\xf6\x1e"),
		TEXT("\xff\xfe"
		     "a\0\x3d\xd8\x1e\xde"),
		TEXT("\xfe\xff\0a\xd8\x3d\xde\x1e"),
	};
	static const struct text broken = TEXT("\xfe\xff\xd8\x3d\0a");
	struct error err;
	struct buf out;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_int_equal(decode(&out, &texts[i], &err), 0);
		assert_string_equal(buf_text(&out), "a\xf0\x9f\x98\x9e");
		buf_release(&out);
	}
	assert_int_equal(decode(&out, &broken, &err), -1);
	buf_release(&out);
}

static void an_unknown_code_page_is_named_with_its_line(void **state)
{
	static const struct text texts[] = {
		TEXT("a\n\xcc\xee\xf1\xea\xe2\xe0\n"), /* Cyrillic */
		TEXT("a\nbia\xb3y\n"),		       /* Polish */
		TEXT("a\ncaf\x8e\n"),		       /* Mac */
		TEXT("a\nM\x81nchen\n"),	       /* DOS */
	};
	struct error err;
	struct buf out;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_int_equal(decode(&out, &texts[i], &err), -1);
		assert_non_null(strstr(err.text, "'x.csv' is not UTF-8, and its encoding cannot be "
						 "detected (line 2, byte 0x"));
		buf_release(&out);
	}
}

static void broken_and_binary_files_are_refused(void **state)
{
	static const struct text half = TEXT("\xff\xfe"
					     "a\0b"),
				 binary = TEXT("\x7f"
					       "ELF\2\1\1\0\0\xff\xff\xff\xff\xff\xff\xff\xff\xff");
	struct error err;
	struct buf out;

	(void)state;
	assert_int_equal(decode(&out, &half, &err), -1);
	assert_string_equal(
		err.text, "'x.csv' is encoded as UTF-16LE, but has an invalid sequence at byte 3");
	buf_release(&out);
	assert_int_equal(decode(&out, &binary, &err), -1);
	assert_string_equal(err.text, "'x.csv' is not a text file");
	buf_release(&out);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_usual_encoding_gives_the_same_text),
		cmocka_unit_test(western_signs_are_read),
		cmocka_unit_test(every_unicode_character_is_read),
		cmocka_unit_test(an_unknown_code_page_is_named_with_its_line),
		cmocka_unit_test(broken_and_binary_files_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

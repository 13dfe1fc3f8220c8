/* Token files and plain texts: samples, targets, and what is refused. */
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/utf8.h"
#include "tests/support/format.h"

#define TEXT "train=text "

/* In llm.c's layout, whose header claims `claimed` tokens. */
static void write_tokens(const char *name, uint32_t magic, uint32_t version, uint32_t claimed,
			 size_t count, const uint32_t *ids)
{
	struct buf bytes = { 0 };

	wire_put_u32(&bytes, magic);
	wire_put_u32(&bytes, version);
	wire_put_u32(&bytes, claimed);
	while (bytes.length < 1024)
		wire_put_u32(&bytes, 0);
	for (size_t i = 0; i < count; i++) {
		if (magic == 20240801)
			wire_put_u32(&bytes, ids[i]);
		else
			wire_put_u16(&bytes, (uint16_t)ids[i]);
	}
	scratch_write(name, bytes.data, bytes.length);
	buf_release(&bytes);
}

static int make_files(void **state)
{
	static const uint32_t ids[] = { 5, 300, 2, 7, 1, 0, 9, 4, 3, 6 };

	if (scratch_make(state) < 0)
		return -1;
	write_tokens("ten", 20240520, 1, 10, 10, ids);
	write_tokens("seven", 20240520, 1, 7, 7, ids + 3);
	write_tokens("wide", 20240801, 7, 10, 10, ids);
	write_text("text", "to be or not to be");
	return 0;
}

/* Sample `i` is these tokens, each the target of the one before it. */
static void assert_sample(const struct dataset *dataset, uint32_t i, const float *tokens)
{
	size_t length = dataset->labels;
	float x[16], targets[16];
	struct batch batch = { .x = x, .targets = targets, .count = 1 };

	assert_int_equal(shape_count(&dataset->shape), length);
	dataset_gather(dataset, &i, &batch);
	assert_memory_equal(x, tokens, length * sizeof(*x));
	assert_memory_equal(targets, tokens + 1, length * sizeof(*x));
}

static void samples_follow_each_other_within_a_file(void **state)
{
	struct dataset train = format_read("tokens", "train=[ten,seven] context=3", DATA_TRAIN);

	(void)state;
	assert_int_equal(train.count, 5); /* the last token of seven is a target only */
	assert_int_equal(train.vocabulary, 301);
	assert_int_equal(train.classes, 301);
	assert_null(train.targets);
	assert_sample(&train, 0, (float[]){ 5, 300, 2, 7 });
	assert_sample(&train, 2, (float[]){ 9, 4, 3, 6 });
	assert_sample(&train, 3, (float[]){ 7, 1, 0, 9 });
	assert_sample(&train, 4, (float[]){ 9, 4, 3, 6 });
	dataset_release(&train);
	train = format_read("tokens", "train=wide context=3", DATA_TRAIN);
	assert_int_equal(train.count, 3);
	assert_sample(&train, 0, (float[]){ 5, 300, 2, 7 });
	dataset_release(&train);
}

static void a_stride_is_for_training_only(void **state)
{
	const char *settings = "train=ten test=seven context=3 stride=2 vocabulary=1000";
	struct dataset train = format_read("tokens", settings, DATA_TRAIN);
	struct dataset test = format_read("tokens", settings, DATA_TEST);

	(void)state;
	assert_int_equal(train.count, 4);
	assert_sample(&train, 1, (float[]){ 2, 7, 1, 0 });
	assert_sample(&train, 3, (float[]){ 9, 4, 3, 6 });
	assert_int_equal(test.count, 2);
	assert_sample(&test, 1, (float[]){ 9, 4, 3, 6 });
	assert_int_equal(train.vocabulary, 1000);
	dataset_release(&train);
	dataset_release(&test);
	train = format_read("tokens", "train=ten context=9", DATA_TRAIN);
	assert_int_equal(train.count, 1);
	dataset_release(&train);
}

static void plain_numbers_are_read_if_the_recipe_says_so(void **state)
{
	struct dataset train;

	(void)state;
	scratch_write("plain", "\1\0\2\0\3\0\4\1", 8);
	train = format_read("tokens", "train=plain layout=uint16 context=3", DATA_TRAIN);
	assert_int_equal(train.count, 1);
	assert_sample(&train, 0, (float[]){ 1, 2, 3, 260 });
	dataset_release(&train);
	scratch_pack("plain", "packed");
	train = format_read("tokens", "train=packed layout=uint16 context=3", DATA_TRAIN);
	assert_sample(&train, 0, (float[]){ 1, 2, 3, 260 });
	dataset_release(&train);
	scratch_write("plain", "\1\0\0\0\2\0\1\0", 8);
	train = format_read("tokens", "train=plain layout=uint32 context=1", DATA_TRAIN);
	assert_sample(&train, 0, (float[]){ 1, 65538 });
	dataset_release(&train);
	format_refuses("tokens", "train=ten layout=uint32 context=2", DATA_TRAIN,
		       "'ten': the token at position 1 has ID 20240520, which is out of range "
		       "0..16777215");
	scratch_write("plain", "\1\0\0", 3);
	format_refuses(
		"tokens", "train=plain layout=uint16", DATA_TRAIN,
		"'plain' is truncated: its size of 3 bytes is not a multiple of the token size");
	scratch_write("plain", "", 0);
	format_refuses("tokens", "train=plain layout=uint16", DATA_TRAIN, "'plain' is empty");
}

static void broken_token_files_are_refused(void **state)
{
	static const uint32_t ids[] = { 1, 2, 3, 4 };

	(void)state;
	format_refuses("tokens", "train=text", DATA_TRAIN,
		       "'text' is not an llm.c token file; for raw tokens without a header, set "
		       "data.layout to uint16 or uint32");
	write_tokens("odd", 20240520, 2, 4, 4, ids);
	format_refuses("tokens", "train=odd", DATA_TRAIN, "'odd' has unsupported format version 2");
	write_tokens("odd", 20240520, 1, 5, 4, ids);
	format_refuses("tokens", "train=odd", DATA_TRAIN,
		       "'odd' is truncated: its header declares 5 tokens, but it has 4");
	write_tokens("odd", 20240520, 1, 3, 4, ids);
	format_refuses("tokens", "train=odd", DATA_TRAIN,
		       "'odd' has extra bytes: its header declares 3 tokens, but it has 4");
	format_refuses("tokens", "train=ten context=10", DATA_TRAIN,
		       "'ten' has only 10 tokens, but needs more than the context length of 10; "
		       "reduce data.context or add data");
	format_refuses("tokens", "train=seven test=ten context=2", DATA_TEST,
		       "'ten': the token at position 2 has ID 300, which is out of range 0..9");
	format_refuses("tokens", "train=[ten,wide] context=2", DATA_TRAIN,
		       "'wide' has 4-byte tokens, but the previous files have 2-byte tokens");
	format_refuses("tokens", "train=.", DATA_TRAIN,
		       "'.' is a directory; name a file inside it");
}

static void a_text_is_its_characters_in_sorted_order(void **state)
{
	static const char *const words[] = { " ", "b", "e", "n", "o", "r", "t" };
	struct dataset train = format_read("text", TEXT "context=4", DATA_TRAIN);

	(void)state;
	assert_int_equal(train.count, 4);
	assert_int_equal(train.vocabulary, 7);
	assert_int_equal(train.classes, 7);
	for (size_t i = 0; i < 7; i++)
		assert_string_equal(train.words[i], words[i]);
	assert_sample(&train, 0, (float[]){ 6, 4, 0, 1, 2 });
	dataset_release(&train);
	scratch_pack("text", "packed");
	train = format_read("text", "train=packed context=4", DATA_TRAIN);
	assert_int_equal(train.count, 4);
	dataset_release(&train);
}

static void the_end_of_a_text_may_be_held_out(void **state)
{
	const char *settings = TEXT "context=2 test_share=0.25"; /* 18 characters: 13 and 5 */
	struct dataset train = format_read("text", settings, DATA_TRAIN);
	struct dataset test = format_read("text", settings, DATA_TEST);

	(void)state;
	assert_int_equal(train.count, 6);
	assert_int_equal(test.count, 2);
	assert_sample(&train, 5, (float[]){ 4, 6, 0 });
	assert_sample(&test, 0, (float[]){ 6, 4, 0 });
	assert_int_equal(test.vocabulary, 7);
	dataset_release(&train);
	dataset_release(&test);
	test = format_read("text", TEXT "test=text context=2 test_share=0.5", DATA_TEST);
	assert_int_equal(test.count, 8); /* the whole file */
	dataset_release(&test);
	write_text("other", "to\nbee\nor a bee");
	format_refuses("text", TEXT "test=other context=2", DATA_TEST,
		       "other:1: character 10 does not occur in the training text");
	write_text("other", "to a bee");
	format_refuses("text", TEXT "test=other context=2", DATA_TEST,
		       "other:1: 'a' does not occur in the training text");
	test = format_read("text", TEXT, DATA_TEST);
	assert_int_equal(test.count, 0);
	dataset_release(&test);
}

static void characters_may_have_many_bytes(void **state)
{
	static const char *const words[] = { "a", "\xc3\xa4", "\xe2\x82\xac", "\xf0\x9f\x90\x9d" };
	struct dataset train;

	(void)state;
	write_text("umlauts", "a\xc3\xa4\xf0\x9f\x90\x9d\xe2\x82\xac"
			      "a");
	train = format_read("text", "train=umlauts context=4", DATA_TRAIN);
	assert_int_equal(train.vocabulary, 4);
	for (size_t i = 0; i < 4; i++)
		assert_string_equal(train.words[i], words[i]);
	assert_sample(&train, 0, (float[]){ 0, 1, 3, 2, 0 });
	dataset_release(&train);
	train = format_read("text", "train=umlauts context=4 unit=byte", DATA_TRAIN);
	assert_int_equal(train.vocabulary, 10);
	assert_string_equal(train.words[9], "\xf0");
	dataset_release(&train);
}

/* "ab\nba\n" as editors of other systems save it. */
static void marks_and_line_ends_are_no_characters(void **state)
{
	static const struct {
		const char *bytes;
		size_t length;
	} texts[] = {
		{ "ab\nba\n", 6 },
		{ "\xef\xbb\xbf"
		  "ab\nba\n",
		  9 },
		{ "ab\r\nba\r\n", 8 },
		{ "ab\rba\r", 6 },
		{ "\xff\xfe"
		  "a\0b\0\r\0\n\0b\0a\0\r\0\n\0",
		  18 },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		struct dataset train;

		scratch_write("saved", texts[i].bytes, texts[i].length);
		train = format_read("text", "train=saved context=5", DATA_TRAIN);
		assert_int_equal(train.vocabulary, 3);
		assert_sample(&train, 0, (float[]){ 1, 2, 0, 2, 1, 0 });
		dataset_release(&train);
	}
	write_text("saved", "\xc3\xa9 e\xcc\x81 \xc3\xa9 e\xcc\x81 "); /* as macOS writes it */
	for (int raw = 0; raw < 2; raw++) {
		struct dataset train = format_read(
			"text", raw ? "train=saved context=5 raw=yes" : "train=saved context=5",
			DATA_TRAIN);

		assert_int_equal(train.vocabulary, raw ? 4 : 2);
		dataset_release(&train);
	}
	write_text("saved", "\xef\xbb\xbf"
			    "ab\r\nba\r\n");
	format_refuses("text", "train=saved context=9 raw=yes", DATA_TRAIN,
		       "'saved' has only 9 tokens, but needs more than the context length of 9; "
		       "reduce data.context or add data");
}

static void what_is_no_text_is_refused(void **state)
{
	(void)state;
	write_text("broken", "");
	format_refuses("text", "train=broken", DATA_TRAIN, "'broken' is empty");
	scratch_write("broken", "a\0b", 3);
	format_refuses("text", "train=broken", DATA_TRAIN, "'broken' is not a text file");
	format_refuses("text", "train=broken unit=byte", DATA_TRAIN,
		       "'broken' is not a text file: byte 2 is NUL");
	write_text("broken", "a\nb\x81");
	format_refuses("text", "train=broken", DATA_TRAIN,
		       "'broken' is not UTF-8, and its encoding cannot be detected (line 2, byte "
		       "0x81); save it as UTF-8, or convert it with iconv -t UTF-8 -f ENCODING");
	format_refuses("text", "train=broken raw=yes", DATA_TRAIN,
		       "broken:2: invalid UTF-8 at byte 4 of the file; to train on raw bytes, "
		       "set data.unit to byte");
	format_refuses("text", TEXT "context=18", DATA_TRAIN,
		       "'text' has only 18 tokens, but needs more than the context length of 18; "
		       "reduce data.context or add data");
	format_refuses("text", "train=.", DATA_TRAIN, "'.' is a directory; name a file inside it");
}

static void every_character_is_what_it_was(void **state)
{
	(void)state;
	for (uint32_t code = 0; code <= UTF8_MOST; code++) {
		unsigned char bytes[4];
		size_t length = utf8_put(bytes, code);
		bool surrogate = code >= 0xd800 && code < 0xe000;
		uint32_t back;

		assert_int_equal(utf8_next(bytes, length, &back), surrogate ? 0 : length);
		assert_true(surrogate || back == code);
		assert_true(length == 1 || utf8_next(bytes, length - 1, &back) == 0);
	}
	assert_int_equal(utf8_next((const unsigned char *)"\xc0\x80", 2, &(uint32_t){ 0 }), 0);
	assert_int_equal(utf8_next((const unsigned char *)"\xf4\x90\x80\x80", 4, &(uint32_t){ 0 }),
			 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(samples_follow_each_other_within_a_file),
		cmocka_unit_test(a_stride_is_for_training_only),
		cmocka_unit_test(plain_numbers_are_read_if_the_recipe_says_so),
		cmocka_unit_test(broken_token_files_are_refused),
		cmocka_unit_test(a_text_is_its_characters_in_sorted_order),
		cmocka_unit_test(the_end_of_a_text_may_be_held_out),
		cmocka_unit_test(characters_may_have_many_bytes),
		cmocka_unit_test(marks_and_line_ends_are_no_characters),
		cmocka_unit_test(what_is_no_text_is_refused),
		cmocka_unit_test(every_character_is_what_it_was),
	};

	return cmocka_run_group_tests(tests, make_files, scratch_remove);
}

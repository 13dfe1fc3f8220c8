/* Text for language models: chunk boundaries, and the documents of JSON Lines. */
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "tests/support/format.h"

enum { CHUNK = 1 << 20 };

/* Checks the text that the tokens of a split spell. The context and the stride must be 1. */
static void assert_text(const char *settings, enum data_part part, const char *expected)
{
	struct dataset data = format_read("text", settings, part);
	struct buf text = { 0 };

	assert_int_equal(data.token_width, 1);
	for (size_t i = 0; i <= data.count; i++) {
		const char *word = data.words[dataset_sample(&data, 0)[i]];

		buf_add(&text, word, strlen(word));
	}
	assert_int_equal(text.length, strlen(expected));
	assert_memory_equal(text.data, expected, text.length);
	buf_release(&text);
	dataset_release(&data);
}

static void chunks_split_no_character_accent_or_line_ending(void **state)
{
	static const char *const cases[][2] = { { "\r\nb", "\nb" },
						{ "e\xcc\x81", "\xc3\xa9" },
						{ "\xe2\x82\xac", "\xe2\x82\xac" },
						{ "b\xef\xbb\xbf", "b\xef\xbb\xbf" } };
	char *start = xcalloc(CHUNK, 1);

	(void)state;
	memset(start, 'a', CHUNK - 1);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		char *saved = xasprintf("%s%s", start, cases[i][0]);
		char *expected = xasprintf("%s%s", start, cases[i][1]);

		write_text("long", saved);
		assert_text("train=long context=1", DATA_TRAIN, expected);
		free(saved);
		free(expected);
	}
	free(start);
}

static void lines_are_counted_across_chunks(void **state)
{
	char *text = xcalloc(CHUNK + 4, 1);

	(void)state;
	memset(text, '\n', CHUNK + 2);
	text[CHUNK + 2] = 'z';
	write_text("long", text);
	write_text("short", "a\nb\n");
	format_refuses("text", "train=short test=long context=1", DATA_TEST,
		       "long:1048579: 'z' does not occur in the training text");
	free(text);
}

static void records_are_separate_documents(void **state)
{
	struct dataset data;

	(void)state;
	write_text("docs",
		   "\xef\xbb\xbf{ \"id\": 1, \"q\": \"a\\r\\nb\", \"m\": {\"a\": \"c\"}}\r\n"
		   "\r\n"
		   "{\"q\": null}\n"
		   "{\"m\": {\"a\": \"e\\u0301\"}, \"q\": \"\\ud83d\\ude00\"}");
	assert_text("train=docs fields=q context=1", DATA_TRAIN, "a\nb\n\n\xf0\x9f\x98\x80\n\n");
	assert_text("train=docs fields=[q,m.a] context=1", DATA_TRAIN,
		    "a\nb\nc\n\n\xf0\x9f\x98\x80\n\xc3\xa9\n\n");
	assert_text("train=[docs,docs] fields=m.a context=1 test_share=0.5", DATA_TEST,
		    "c\n\n\xc3\xa9\n\n");
	data = format_read("text", "train=docs fields=q context=1", DATA_TRAIN);
	assert_string_equal(data.notes, "'docs': skipped 1 record without text, first on line 3\n");
	dataset_release(&data);
}

static void braces_are_not_text(void **state)
{
	const char *records = "{\"id\": 1, \"text\": \"ab\"}\n{\"text\": [\"c\"]}\n";

	(void)state;
	format_refuses_text("text", "docs", records, "",
			    "'docs' is JSON Lines; set data.fields to the fields that hold the "
			    "text (the first record has: id, text)");
	assert_text("train=docs plain=yes context=1", DATA_TRAIN, records);
	format_refuses("text", "train=docs fields=txet", DATA_TRAIN,
		       "'docs' has no text in the field 'txet'; set data.fields to the fields that "
		       "hold the text (the first record has: id, text)");
	format_refuses("text", "train=docs fields=text", DATA_TRAIN,
		       "docs:2: the field 'text' is not a string");
	format_refuses_text("text", "docs", "# export\n{\"text\": \"ab\"}\n", "fields=text",
			    "docs:1: expected a JSON object, such as {\"name\": 1}, on each line");
	write_text("docs", "{braces} in prose\n");
	assert_text("train=docs context=1", DATA_TRAIN, "{braces} in prose\n");
}

static void conversations_are_named(void **state)
{
	const char *message =
		"'chat' has chat conversations in the field 'messages'; to fine-tune a "
		"model on them, use data.format: chat, or pass --model to dstrain init";

	(void)state;
	write_text("chat", "{\"messages\": [{\"role\": \"user\", \"content\": \"Hello\"}]}\n");
	format_refuses("text", "train=chat", DATA_TRAIN, message);
	format_refuses("text", "train=chat fields=messages", DATA_TRAIN, message);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(chunks_split_no_character_accent_or_line_ending),
		cmocka_unit_test(lines_are_counted_across_chunks),
		cmocka_unit_test(records_are_separate_documents),
		cmocka_unit_test(braces_are_not_text),
		cmocka_unit_test(conversations_are_named),
	};

	json_start();
	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}

/* Byte-pair encoding: where words end, and which pairs are joined first. */
#include "tests/support/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/utf8.h"
#include "lib/system/file.h"
#include "runtime/data/text/tokenizer.h"

#define GPT2 "{\"type\": \"ByteLevel\"}"
#define SPLIT(pattern)                                                                      \
	"{\"type\": \"Sequence\", \"pretokenizers\": [{\"type\": \"Split\", \"behavior\": " \
	"\"Isolated\", \"pattern\": {\"Regex\": \"" pattern "\"}}, "                        \
	"{\"type\": \"ByteLevel\", \"use_regex\": false}]}"

/* Several merges join characters of two kinds, which GPT-2 never puts in one word. */
static const char *const merges[] = { "l l",   "' ll",	      "\\u0120 a",
				      "a b",   "\\u0120a b",  "a 1",
				      "1 a",   ". a",	      "\\u0120 \\u0120",
				      "ab ab", "\\u0120ab 1", "1 \\u0120" };

static void add_byte(struct buf *out, unsigned byte, unsigned *hidden)
{
	bool seen = (byte > 32 && byte < 127) || (byte > 160 && byte != 173);
	unsigned code = seen ? byte : 256 + (*hidden)++;

	buf_addf(out, "%s\"\\u%04x\": %u", byte ? ", " : "", code, byte);
}

/* Writes the file, with `split` as its pre_tokenizer and any further members. */
static struct tokenizer *tokenizer_of(const char *split, struct error *err)
{
	char path[] = "/tmp/dstrain-tokenizer-XXXXXX";
	int fd = mkstemp(path);
	unsigned hidden = 0;
	struct buf text = { 0 };
	struct tokenizer *tokenizer;

	assert_true(fd >= 0);
	buf_addf(&text, "{\"pre_tokenizer\": %s, ", split);
	buf_addf(&text,
		 "\"added_tokens\": [{\"id\": 300, \"content\": \"<|end|>\", \"special\": true}, "
		 "{\"id\": 299, \"content\": \"<|end|>!\", \"special\": true, \"lstrip\": true, "
		 "\"rstrip\": true}], ");
	buf_addf(&text, "\"model\": {\"vocab\": {");
	for (unsigned byte = 0; byte < 256; byte++)
		add_byte(&text, byte, &hidden);
	for (size_t i = 0; i < ARRAY_SIZE(merges); i++) {
		const char *space = strchr(merges[i], ' ');

		buf_addf(&text, ", \"%.*s%s\": %zu", (int)(space - merges[i]), merges[i], space + 1,
			 256 + i);
	}
	buf_addf(&text, ", \"unused\": 298}, \"merges\": [");
	for (size_t i = 0; i < ARRAY_SIZE(merges); i++)
		buf_addf(&text, "%s\"%s\"", i ? ", " : "", merges[i]);
	buf_addf(&text, "]}}");
	assert_int_equal(file_write_all(fd, text.data, text.length), 0);
	close(fd);
	buf_release(&text);
	tokenizer = tokenizer_read(path, err);
	unlink(path);
	return tokenizer;
}

static void assert_tokens(const struct tokenizer *t, const char *text, const char *expected)
{
	struct token_list tokens = { 0 };
	struct buf shown = { 0 };
	struct error err;

	assert_int_equal(tokenizer_tokenize(t, text, strlen(text), &tokens, &err), 0);
	for (size_t i = 0; i < tokens.count; i++)
		buf_addf(&shown, "%s%s", i ? "|" : "", tokenizer_word(t, tokens.items[i].id));
	assert_string_equal(buf_text(&shown), expected);
	token_list_release(&tokens);
	buf_release(&shown);
}

static void test_words_are_gpt2s(void **state)
{
	struct error err;
	struct tokenizer *t = tokenizer_of(GPT2, &err);

	(void)state;
	assert_non_null(t);
	assert_int_equal(tokenizer_size(t), 301);
	assert_tokens(t, "abab abab", "abab| ab|ab"); /* "a b" is joined before " a b" */
	assert_tokens(t, "a1a.a ab1", "a|1|a|.|a| ab|1");
	assert_tokens(t, "I'll 'll", "I|'ll| |'|ll");
	assert_tokens(t, "ab   ab  ", "ab|  | ab|  ");
	assert_tokens(t, "ab\n\nab", "ab|\n|\n|ab");
	assert_tokens(t, "ab<|end|>ab<|end", "ab|<|end|>|ab|<|||e|n|d");
	assert_tokens(t, "", "");
	tokenizer_free(t);
}

static void test_offsets_refer_to_the_original_text(void **state)
{
	const char *text = "abe\xcc\x81 ab \t<|end|>!\n\xff"
			   "1";
	const size_t spans[][2] = { { 0, 2 },  { 2, 5 },   { 2, 5 },  { 5, 8 },
				    { 8, 19 }, { 19, 20 }, { 20, 21 } };
	struct token_list tokens = { 0 };
	struct error err;
	struct tokenizer *t =
		tokenizer_of(SPLIT("\\\\S+ ?") ", \"normalizer\": {\"type\": \"NFC\"}", &err);

	(void)state;
	assert_tokens(t, "a1 ab", "a1| |ab");
	tokenizer_free(t);
	t = tokenizer_of(SPLIT(" ?\\\\S+") ", \"normalizer\": {\"type\": \"NFC\"}", &err);
	assert_tokens(t, text, "ab|\xc3|\xa9| ab|<|end|>!|\xff|1");
	assert_int_equal(tokenizer_tokenize(t, text, strlen(text), &tokens, &err), 0);
	assert_int_equal(tokens.count, ARRAY_SIZE(spans));
	for (size_t i = 0; i < tokens.count; i++) {
		assert_int_equal(tokens.items[i].start, spans[i][0]);
		assert_int_equal(tokens.items[i].end, spans[i][1]);
	}
	token_list_release(&tokens);
	tokenizer_free(t);
}

static void test_tokens_are_special_ordinary_or_unused(void **state)
{
	struct error err;
	struct tokenizer *t = tokenizer_of(GPT2, &err);
	size_t unused = 0;

	(void)state;
	assert_string_equal(tokenizer_word(t, 300), "<|end|>");
	assert_true(tokenizer_is_special(t, 300));
	assert_string_equal(tokenizer_word(t, 258), " a");
	assert_false(tokenizer_is_special(t, 258) || tokenizer_is_unused(t, 258));
	for (size_t i = 256; i < 300; i++)
		if (strcmp(tokenizer_word(t, i), "unused") == 0)
			unused += tokenizer_is_unused(t, i);
	assert_int_equal(unused, 1);
	tokenizer_free(t);
}

/* Parts of every length end next to white space that patterns and added tokens absorb. */
static void check_stream(const char *split)
{
	const char *line = "ab  ab\xc2\xa0 ab \n\n'll a<|end|>! \n <|end|> \xe4\xb8\xad.\n ab1 ";
	struct token_list whole = { 0 }, parts = { 0 };
	struct tokenizer_stream stream = { 0 };
	struct buf text = { 0 };
	struct error err;
	struct tokenizer *t = tokenizer_of(split, &err);

	for (size_t round = 0; round < strlen(line); round += 7) {
		size_t before = text.length;

		while (text.length < before + 70000)
			buf_addf(&text, "%s", line);
		buf_add(&text, line, round);
		buf_add(&stream.pending, text.data + before, text.length - before);
		assert_int_equal(tokenizer_drain(t, &stream, false, &parts, &err), 0);
		assert_in_range(stream.pending.length, 1, 1000);
	}
	assert_int_equal(tokenizer_drain(t, &stream, true, &parts, &err), 0);
	assert_int_equal(tokenizer_tokenize(t, text.data, text.length, &whole, &err), 0);
	assert_int_equal(parts.count, whole.count);
	for (size_t i = 0; i < whole.count; i++)
		assert_int_equal(parts.items[i].id, whole.items[i].id);
	token_list_release(&whole);
	token_list_release(&parts);
	buf_release(&stream.pending);
	buf_release(&text);
	tokenizer_free(t);
}

static void test_a_stream_gives_the_tokens_of_the_whole_text(void **state)
{
	(void)state;
	check_stream(GPT2);
	check_stream(SPLIT("\\\\S+ ?"));
}

static void test_other_components_are_refused_by_name(void **state)
{
	static const char *const cases[][2] = {
		{ "{\"type\": \"Whitespace\"}", "the pre-tokenizer 'Whitespace'" },
		{ "{\"type\": \"Metaspace\"}", "'Metaspace' with splitting" },
		{ "{\"type\": \"ByteLevel\", \"add_prefix_space\": true}", "'add_prefix_space'" },
		{ "null", "BPE without ByteLevel" },
		{ GPT2 ", \"normalizer\": {\"type\": \"NFKC\"}", "the normalizer 'NFKC'" },
		{ GPT2 ", \"decoder\": {\"type\": \"CTC\"}", "the decoder 'CTC'" },
		{ GPT2 ", \"post_processor\": {\"type\": \"BertProcessing\"}", "'BertProcessing'" },
		{ SPLIT("[a[b]]"), "pattern at '[b]]'" },
		{ SPLIT("a{1,3}+"), "pattern at '{1,3}+'" },
		{ SPLIT("\\\\h"), "pattern at '\\h'" },
		{ SPLIT("a*"), "matches the empty string" },
		{ SPLIT("(a"), "missing closing parenthesis" },
	};
	struct error err;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_null(tokenizer_of(cases[i][0], &err));
		assert_non_null(strstr(err.text, cases[i][1]));
		assert_non_null(strstr(err.text, "PyTorch script"));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_words_are_gpt2s),
		cmocka_unit_test(test_offsets_refer_to_the_original_text),
		cmocka_unit_test(test_tokens_are_special_ordinary_or_unused),
		cmocka_unit_test(test_a_stream_gives_the_tokens_of_the_whole_text),
		cmocka_unit_test(test_other_components_are_refused_by_name),
	};

	json_start();
	return cmocka_run_group_tests(tests, NULL, NULL);
}

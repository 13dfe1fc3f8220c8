/* Tokens, offsets and decoding, compared with Hugging Face's tokenizers library. Arguments name
 * the tokenizer.json files to compare; by default, the library trains one of each kind. */
#include "tests/support/unit.h"

#include <sys/wait.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "runtime/data/text/tokenizer.h"
#include "tests/support/scratch.h"

static struct buf command;

static bool is_continuation(char byte)
{
	return (byte & 0xc0) == 0x80;
}

/* The library's offsets cover whole characters. */
static void check_spans(const struct tokenizer *t, const char *text,
			const struct token_list *tokens, const struct json *spans)
{
	struct buf decoded = { 0 };

	for (size_t i = 0; i < tokens->count; i++) {
		struct token token = tokens->items[i];

		buf_addf(&decoded, "%s", tokenizer_word(t, token.id));
		while (is_continuation(text[token.start]))
			token.start--;
		while (is_continuation(text[token.end]))
			token.end++;
		assert_int_equal(token.start, json_count(json_at(json_at(spans, i), 0), SIZE_MAX));
		assert_int_equal(token.end, json_count(json_at(json_at(spans, i), 1), SIZE_MAX));
	}
	assert_string_equal(buf_text(&decoded), text);
	buf_release(&decoded);
}

static void check_case(const struct tokenizer *t, const char *path, const struct json *expected)
{
	const char *text = json_get_text(expected, "text");
	const struct json *ids = json_get(expected, "ids");
	struct token_list tokens = { 0 };
	struct error err;

	assert_int_equal(tokenizer_tokenize(t, text, strlen(text), &tokens, &err), 0);
	for (size_t i = 0; i < tokens.count; i++)
		if (tokens.items[i].id != json_count(json_at(ids, i), SIZE_MAX))
			fail_msg("%s: token %zu, at byte %zu, is '%s' instead of '%s' in: %s", path,
				 i, tokens.items[i].start, tokenizer_word(t, tokens.items[i].id),
				 tokenizer_word(t, json_count(json_at(ids, i), SIZE_MAX)), text);
	assert_int_equal(tokens.count, json_size(ids));
	if (json_get(expected, "spans"))
		check_spans(t, text, &tokens, json_get(expected, "spans"));
	token_list_release(&tokens);
}

static void check_tokenizer(const struct json *expected)
{
	const char *path = json_get_text(expected, "path");
	const struct json *cases = json_get(expected, "cases"), *ids = json_get(expected, "empty");
	const uint32_t *prefix, *suffix;
	size_t before, after;
	struct error err;
	struct tokenizer *t = tokenizer_read(path, &err);

	if (!t)
		fail_msg("%s", err.text);
	assert_int_equal(tokenizer_size(t), json_get_count(expected, "size", 0));
	prefix = tokenizer_prefix(t, &before);
	suffix = tokenizer_suffix(t, &after);
	assert_int_equal(before + after, json_size(ids));
	for (size_t i = 0; i < before + after; i++)
		assert_int_equal(i < before ? prefix[i] : suffix[i - before],
				 json_count(json_at(ids, i), SIZE_MAX));
	assert_true(json_size(cases) > 0);
	for (size_t i = 0; i < json_size(cases); i++)
		check_case(t, path, json_at(cases, i));
	tokenizer_free(t);
}

static void test_tokens_equal_the_librarys(void **state)
{
	int status = system(command.data);
	struct buf text = { 0 };
	struct json *results;
	struct error err;

	(void)state;
	if (WIFEXITED(status) && WEXITSTATUS(status) == 77) {
		print_message("no tokenizers from PyPI\n");
		skip();
	}
	assert_int_equal(status, 0);
	assert_int_equal(file_read(&text, "cases.json", 1 << 26, &err), 0);
	results = json_parse(text.data, text.length, &err);
	assert_true(json_size(results) > 0);
	for (size_t i = 0; i < json_size(results); i++)
		check_tokenizer(json_at(results, i));
	json_free(results);
	buf_release(&text);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_tokens_equal_the_librarys) };
	char root[4096];
	int failed;

	if (!getcwd(root, sizeof(root)))
		return 1;
	buf_addf(&command,
		 "here=$PWD; cd '%s' && python=$(tests/readers) || exit 77; "
		 "\"$python\" tests/reference/tokenizer_cases.py \"$here\"",
		 root);
	for (int i = 1; i < argc; i++)
		buf_addf(&command, " '%s'", argv[i]);
	json_start();
	failed = cmocka_run_group_tests(tests, scratch_make, scratch_remove);
	buf_release(&command);
	return failed;
}

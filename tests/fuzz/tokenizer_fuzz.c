/* A tokenizer.json, followed by a NUL and a text to encode with it. */
#define _GNU_SOURCE
#include "tests/fuzz/fuzz.h"

#include "lib/base/json.h"
#include "runtime/data/text/tokenizer.h"

enum { LONGEST_TEXT = 64 }; /* a pattern may backtrack to its limit at every position */

static struct fuzz_file file;

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
	(void)argc;
	(void)argv;
	json_start();
	file = fuzz_file("tokenizer");
	return 0;
}

static void check_tokens(const struct tokenizer *tokenizer, const uint8_t *text, size_t length)
{
	struct token_list tokens = { 0 };
	struct token before = { 0 };
	struct error err = { "" };

	assert(tokenizer_tokenize(tokenizer, (const char *)text, length, &tokens, &err) == 0 ||
	       err.text[0]);
	for (size_t i = 0; i < tokens.count; before = tokens.items[i++]) {
		struct token token = tokens.items[i];

		assert(token.id < tokenizer_size(tokenizer));
		assert(token.start <= token.end && token.end <= length);
		assert(token.start >= before.start && token.end >= before.end);
	}
	token_list_release(&tokens);
}

/* Large IDs are valid, but their tables would use up the time. */
static bool has_large_number(const uint8_t *bytes, size_t length)
{
	for (size_t i = 0, digits = 0; i < length; i++)
		if ((digits = bytes[i] >= '0' && bytes[i] <= '9' ? digits + 1 : 0) > 5)
			return true;
	return false;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length)
{
	size_t json = strnlen((const char *)bytes, length), text = json + (json < length);
	struct error err = { "" };
	struct tokenizer *tokenizer;

	if (has_large_number(bytes, json))
		return 0;
	fuzz_fill(&file, bytes, json);
	tokenizer = tokenizer_read(file.path, &err);
	assert(tokenizer || err.text[0]);
	if (tokenizer)
		check_tokens(tokenizer, bytes + text,
			     length - text < LONGEST_TEXT ? length - text : LONGEST_TEXT);
	tokenizer_free(tokenizer);
	return 0;
}

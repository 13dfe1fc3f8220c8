/* Text for messages: a program's output as one line, spelling suggestions, and valid UTF-8. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/base/utf8.h"

static void long_output_is_reduced_to_its_end_on_one_line(void **state)
{
	SCOPED_BUF struct buf output = { 0 };

	(void)state;
	buf_addf(&output, "banner\nerror:\tdisk\nfull\n\n");
	buf_flatten_tail(&output, 16);
	assert_string_equal(buf_text(&output), "error: disk full");
}

static void a_very_long_word_gets_no_suggestion(void **state)
{
	static const char *const names[] = { "epochs" };
	char word[1000] = { 0 };

	(void)state;
	assert_string_equal(suggest("epohcs", names, 1), "epochs");
	memset(word, 'e', 100);
	assert_null(suggest(word, names, 1));
	memset(word, 'e', sizeof(word) - 1);
	assert_null(suggest(word, names, 1));
}

static void latin1_and_truncated_characters_are_not_utf8(void **state)
{
	(void)state;
	assert_true(utf8_is_valid("caf\xc3\xa9", 5));
	assert_false(utf8_is_valid("caf\xc3\xa9", 4));
	assert_false(utf8_is_valid("caf\xe9s", 5));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(long_output_is_reduced_to_its_end_on_one_line),
		cmocka_unit_test(a_very_long_word_gets_no_suggestion),
		cmocka_unit_test(latin1_and_truncated_characters_are_not_utf8),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

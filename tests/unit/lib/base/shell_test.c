/* Shell quoting, checked against real shells. */
/* tags: quick */
#include "tests/support/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/shell.h"
#include "lib/base/utf8.h"

static void assert_round_trip(const char *shell, const char *word)
{
	struct shell_word quoted = shell_quote(word);
	char *script = xasprintf("set -- %s; printf %%s:%%s $# \"$1\"", quoted.text);
	char *command = xasprintf("%s -c %s", shell, shell_quote(script).text), printed[512] = "";
	FILE *pipe = popen(command, "r");

	assert_non_null(pipe);
	assert_int_equal(fread(printed, 1, sizeof(printed) - 1, pipe), strlen(word) + 2);
	assert_int_equal(pclose(pipe), 0);
	assert_memory_equal(printed, "1:", 2);
	assert_string_equal(printed + 2, word);
	assert_int_equal(utf8_printable(quoted.text, strlen(quoted.text)), strlen(quoted.text));
	free(command);
	free(script);
}

static void a_shell_reads_a_quoted_word_back_unchanged(void **state)
{
	static const char *const words[] = {
		"",   "my runs/a", "a&b.csv", "it's",  "$HOME",	     "~",	"*",
		"#a", "a\\b\"c",   "{a,b}",   "größe", "-\033[1m%s", "a\nb\t'", "\xc2\x9b\xff",
	};
	char every[256] = "";

	(void)state;
	for (int i = 1; i < 256; i++)
		every[i - 1] = (char)i;
	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		assert_round_trip("sh", words[i]);
	assert_round_trip("sh", every);
	assert_round_trip("bash", every);
	assert_round_trip("bash", "line\n\n");
}

static void plain_words_are_not_quoted(void **state)
{
	(void)state;
	assert_string_equal(shell_quote("optim.lr=1e-3").text, "optim.lr=1e-3");
	assert_string_equal(shell_path("runs/mnist-2").text, "runs/mnist-2");
	assert_string_equal(shell_quote("--json").text, "--json");
}

static void a_path_never_looks_like_an_option(void **state)
{
	(void)state;
	assert_string_equal(shell_path("-rf").text, "./-rf");
	assert_string_equal(shell_path("-a b").text, "'./-a b'");
}

static void a_truncated_command_is_a_syntax_error(void **state)
{
	char *path = xasprintf("%05000d", 0);
	struct error err;

	(void)state;
	assert_string_equal(shell_path(path).text, "(too long)");
	error_set(&err, "dstrain resume %s", shell_path(path + 2000).text);
	assert_string_equal(strchr(err.text, '('), "(truncated)");
	error_set(&err, "dstrain resume %s", shell_path(path + 4000).text);
	assert_null(strchr(err.text, '('));
	error_prefix(&err, "a long location");
	assert_string_equal(strchr(err.text, '('), "(truncated)");
	free(path);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_shell_reads_a_quoted_word_back_unchanged),
		cmocka_unit_test(plain_words_are_not_quoted),
		cmocka_unit_test(a_path_never_looks_like_an_option),
		cmocka_unit_test(a_truncated_command_is_a_syntax_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

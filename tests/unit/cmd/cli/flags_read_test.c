/* The parser of command lines. */
/* tags: quick */
#include "cmd/cli/flags_read.h"
#include "tests/support/unit.h"

#include <fcntl.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/flags.h"
#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "tests/support/scratch.h"

struct demo_flags {
	struct flags common;
	char *hosts, *sort;
	size_t steps;
	bool launch;
	struct opt_texts set;
};

#define TO(field) offsetof(struct demo_flags, field)

static const struct flag table[] = {
	{ { "hosts", OPT_TEXT, TO(hosts), "", "" }, "HOSTS", 'H' },
	{ { "sort", OPT_TEXT, TO(sort), "", "" }, "KEYS", .repeat = FLAG_JOINED },
	{ { "max-steps", OPT_COUNT, TO(steps), "5", "", .min = 1, .max = 100 }, "N" },
	{ { "launch", OPT_BOOL, TO(launch), "no", "" }, .takes_command = true },
	{ { "set", OPT_TEXT, TO(set), "", "" }, "KEY=VALUE", .repeat = FLAG_LIST },
	{ { 0 } },
};

static const struct command demo = { .name = "demo",
				     .operands = "RECIPE",
				     .least = 1,
				     .most = 1,
				     .flags = table,
				     .flags_size = sizeof(struct demo_flags),
				     .command_usage = "[FILE] -- COMMAND_LINE",
				     .command_suffices = true };

/* The result borrows from a buffer that the next call overwrites. Errors go to the file "errors".
 */
static struct flags *parse(const char *line)
{
	static char words[256];
	char *argv[32], *rest;
	int argc = 0, saved = dup(STDERR_FILENO), file = creat("errors", 0600);
	struct flags *flags;

	snprintf(words, sizeof(words), "%s", line);
	for (char *word = strtok_r(words, " ", &rest); word; word = strtok_r(NULL, " ", &rest))
		argv[argc++] = word;
	dup2(file, STDERR_FILENO);
	flags = flags_read(&demo, argc, argv);
	dup2(saved, STDERR_FILENO);
	close(saved);
	close(file);
	return flags;
}

static void absent_flags_have_their_defaults(void **state)
{
	struct flags *common = parse("r.yaml");
	const struct demo_flags *flags = FLAGS_AS(common, struct demo_flags);

	(void)state;
	assert_int_equal(flags->steps, 5);
	assert_null(flags->hosts);
	assert_false(flags->launch || common->quiet);
	assert_string_equal(common->operands[0], "r.yaml");
	flags_free(common, &demo);
}

static void all_spellings_of_a_flag_are_equal(void **state)
{
	static const char *const lines[] = { "--quiet --hosts a --max-steps 7 r.yaml",
					     "r.yaml --quiet=yes --hosts=a --max_steps=7",
					     "-qH a r.yaml --max-steps=7",
					     "-q -Ha --max-steps=9 --max-steps=7 r.yaml" };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
		struct flags *common = parse(lines[i]);
		const struct demo_flags *flags = FLAGS_AS(common, struct demo_flags);

		assert_true(common->quiet);
		assert_string_equal(flags->hosts, "a");
		assert_int_equal(flags->steps, 7);
		assert_int_equal(common->operand_count, 1);
		flags_free(common, &demo);
	}
}

static void repeated_flags_are_joined_or_listed(void **state)
{
	struct flags *common = parse("r.yaml --sort a --set x=1 --sort b --set y=2");
	const struct demo_flags *flags = FLAGS_AS(common, struct demo_flags);

	(void)state;
	assert_string_equal(flags->sort, "a,b");
	assert_int_equal(flags->set.count, 2);
	assert_string_equal(flags->set.values[1], "y=2");
	flags_free(common, &demo);
}

static void words_after_the_separator_are_operands(void **state)
{
	struct flags *flags = parse("r.yaml -- python -q --hosts");

	(void)state;
	assert_false(flags->quiet);
	assert_int_equal(flags->plain_count, 1);
	assert_int_equal(flags->operand_count, 4);
	assert_string_equal(flags->operands[3], "--hosts");
	flags_free(flags, &demo);
}

static void help_needs_no_operands(void **state)
{
	struct flags *flags = parse("-h");

	(void)state;
	assert_true(flags->help);
	flags_free(flags, &demo);
}

static void mistakes_are_reported(void **state)
{
	static const char *const cases[][2] = {
		{ "r.yaml --host a", "unknown flag '--host'; did you mean '--hosts'?" },
		{ "r.yaml -x", "unknown flag '-x'" },
		{ "r.yaml --hosts", "'--hosts' needs a value (HOSTS)" },
		{ "r.yaml --max-steps 0", "'0' is out of range; expected 1 to 100" },
		{ "-q", "'dstrain demo' needs RECIPE, or a command line after '--'" },
		{ "r.yaml -H a b", "unexpected argument 'b'; separate several hosts with commas" },
		{ "--launch ls", "'--launch' needs a command line after '--'" },
		{ "-q python t.py --lr 1", "use: dstrain demo -q -- python t.py --lr 1" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct buf errors = { 0 };
		struct error err;

		assert_null(parse(cases[i][0]));
		assert_int_equal(file_read(&errors, "errors", 4096, &err), 0);
		if (!strstr(buf_text(&errors), cases[i][1]))
			fail_msg("'%s': %s", cases[i][0], buf_text(&errors));
		buf_release(&errors);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(absent_flags_have_their_defaults),
		cmocka_unit_test(all_spellings_of_a_flag_are_equal),
		cmocka_unit_test(repeated_flags_are_joined_or_listed),
		cmocka_unit_test(words_after_the_separator_are_operands),
		cmocka_unit_test(help_needs_no_operands),
		cmocka_unit_test(mistakes_are_reported),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}

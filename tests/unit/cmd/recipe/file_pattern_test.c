/* Folders and patterns that stand for lists of files. */
/* tags: quick */
#include "tests/support/unit.h"

#include <sys/stat.h>

#include "cmd/recipe/file_pattern.h"
#include "lib/base/buf.h"
#include "lib/config/opt.h"
#include "tests/support/scratch.h"

static const struct file_pattern_rules shell = { 0 }, shards = { .folders = true, .natural = true };

static void write_shards(void)
{
	mkdir("d", 0700);
	write_text("d/p10.csv", "1\n");
	write_text("d/p2.csv", "1\n");
	write_text("d/README.md", "about\n");
}

static void assert_expands(const char *name, const struct file_pattern_rules *rules,
			   const char *expected)
{
	struct opt_texts paths = { 0 };
	struct buf found = { 0 };
	struct error err;

	opt_texts_add(&paths, name);
	assert_int_equal(file_pattern_expand(&paths, rules, &err), 0);
	for (size_t i = 0; i < paths.count; i++)
		buf_addf(&found, "%s%s", i ? " " : "", paths.values[i]);
	assert_string_equal(buf_text(&found), expected);
	buf_release(&found);
	opt_texts_release(&paths);
}

static void shards_are_in_natural_order_without_auxiliary_files(void **state)
{
	(void)state;
	write_shards();
	assert_expands("d", &shards, "d/p2.csv d/p10.csv");
	assert_expands("d/*", &shards, "d/p2.csv d/p10.csv");
	assert_expands("d/*.md", &shards, "d/README.md");
}

static void without_rules_patterns_expand_as_in_a_shell(void **state)
{
	(void)state;
	write_shards();
	assert_expands("d/*", &shell, "d/README.md d/p10.csv d/p2.csv");
	assert_expands("d", &shell, "d");
	assert_expands("none*", &shell, "none*");
}

static void a_name_is_also_tried_next_to_the_recipe(void **state)
{
	(void)state;
	write_shards();
	assert_expands("p?.csv", &(struct file_pattern_rules){ .recipe = "d/r.yaml" }, "d/p2.csv");
}

static void a_folder_with_two_splits_is_refused_and_kept(void **state)
{
	struct opt_texts paths = { 0 };
	struct error err;

	(void)state;
	mkdir("both", 0700);
	write_text("both/train.csv", "1\n");
	write_text("both/test.csv", "1\n");
	opt_texts_add(&paths, "both");
	assert_int_equal(file_pattern_expand(&paths, &shards, &err), -1);
	assert_int_equal(paths.count, 1);
	assert_string_equal(paths.values[0], "both");
	opt_texts_release(&paths);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(shards_are_in_natural_order_without_auxiliary_files),
		cmocka_unit_test(without_rules_patterns_expand_as_in_a_shell),
		cmocka_unit_test(a_name_is_also_tried_next_to_the_recipe),
		cmocka_unit_test(a_folder_with_two_splits_is_refused_and_kept),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}

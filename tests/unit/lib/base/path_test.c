/* Parts of file names. */
/* tags: quick */
#include "tests/support/unit.h"

#include <stdlib.h>

#include "lib/base/path.h"

static void a_path_splits_at_its_last_slash(void **state)
{
	static const struct {
		const char *path, *base, *parent, *sibling;
	} cases[] = { { "a/b/c", "c", "a/b", "a/b/x" },
		      { "c", "c", ".", "x" },
		      { "/c", "c", "/", "/x" },
		      { "a/", "", "a", "a/x" } };

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		char *parent = path_parent(cases[i].path),
		     *sibling = path_sibling(cases[i].path, "x");

		assert_string_equal(path_base(cases[i].path), cases[i].base);
		assert_string_equal(parent, cases[i].parent);
		assert_string_equal(sibling, cases[i].sibling);
		free(parent);
		free(sibling);
	}
}

static void an_extension_ignores_case_and_needs_a_stem(void **state)
{
	static const char *const tables[] = { ".csv", ".tsv", NULL };

	(void)state;
	assert_true(path_has_extension("a.TSV", tables));
	assert_false(path_has_extension(".csv", tables));
	assert_true(path_has_suffix(".csv", ".csv"));
	assert_false(path_has_suffix("a.CSV", ".csv"));
	assert_false(path_has_suffix("v", ".csv"));
}

static void a_path_is_resolved_by_its_text(void **state)
{
	static const char *const cases[][2] = { { "", "/a/b" },
						{ "./c//d/", "/a/b/c/d" },
						{ "../..c", "/a/..c" },
						{ "../../..", "/" },
						{ "/x/./y/../.z", "/x/.z" } };

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		char *path = path_resolve("/a/b", cases[i][0]);

		assert_string_equal(path, cases[i][1]);
		free(path);
	}
	assert_string_equal(path_below("/", "/a/b"), "a/b");
	assert_string_equal(path_below("/a", "/a"), "");
	assert_null(path_below("/a", "/ab"));
}

static void dotted_names_match_only_whole_parts(void **state)
{
	(void)state;
	assert_true(dotted_starts_with("data.train", "data"));
	assert_true(dotted_starts_with("data", "data"));
	assert_false(dotted_starts_with("dataset", "data"));
	assert_true(dotted_ends_with("attn.q_proj", "q_proj"));
	assert_true(dotted_ends_with("q_proj", "q_proj"));
	assert_false(dotted_ends_with("attn.q_proj", "proj"));
	assert_false(dotted_ends_with("proj", "q_proj"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_path_splits_at_its_last_slash),
		cmocka_unit_test(an_extension_ignores_case_and_needs_a_stem),
		cmocka_unit_test(a_path_is_resolved_by_its_text),
		cmocka_unit_test(dotted_names_match_only_whole_parts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Why a script cannot start: a model beyond the limits, or no place for the Python package. */
#include "tests/support/unit.h"

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/script/modules.h"
#include "runtime/script/outline.h"
#include "tests/support/scratch.h"

static struct error err;

static void expect_refusal(const char *name, const char *shape, const char *expected)
{
	SCOPED_FREE char *text = xasprintf("{\"tensors\": [[\"%s\", false, %s]]}", name, shape);
	SCOPED_JSON struct json *json = json_parse(text, strlen(text), &err);
	struct model *model;

	assert_int_equal(outline_model(&model, json, &err), -1);
	assert_non_null(strstr(err.text, expected));
}

static void a_parameter_beyond_the_limits_is_named(void **state)
{
	SCOPED_FREE char *name = xasprintf("fc%01000d", 1);

	(void)state;
	expect_refusal(name, "[2]", " bytes: 'fc000");
	expect_refusal("fc", "[1, 1, 1, 1, 1, 1, 1, 1, 1]",
		       "parameter 'fc' has more than 8 dimensions");
}

static void the_package_needs_a_writable_cache(void **state)
{
	(void)state;
	unsetenv("HOME");
	unsetenv("XDG_CACHE_HOME");
	assert_null(modules_install(0, &err));
	assert_non_null(strstr(err.text, "set HOME or XDG_CACHE_HOME"));
	setenv("XDG_CACHE_HOME", scratch, 1);
	write_text("dstrain", "");
	assert_null(modules_install(0, &err));
	assert_non_null(strstr(err.text, "cannot install the Python package; set XDG_CACHE_HOME"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_parameter_beyond_the_limits_is_named),
		cmocka_unit_test(the_package_needs_a_writable_cache),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}

/* Which decisions of `--auto` are logged. */
#include "tests/support/unit.h"

#include <string.h>

#include "cmd/train/auto/decisions.h"
#include "lib/system/log.h"

static int lines;

static void count_line(const char *text)
{
	lines += strstr(text, "auto: step") != NULL;
}

static bool is_logged(struct decisions *decisions, double factor)
{
	char name[] = "h1", *hosts[] = { name };
	struct choice choice = decision_exact(decisions->count, 1, CHOICE_SPARSE);

	choice.factor = factor;
	decisions_add(decisions, &choice, hosts);
	lines = 0;
	decisions_log(decisions);
	return lines > 0;
}

static void a_repeated_method_is_logged_only_if_it_costs_more_quality(void **state)
{
	struct decisions decisions = { 0 };

	(void)state;
	log_also(count_line);
	assert_true(is_logged(&decisions, 1.07));
	assert_false(is_logged(&decisions, 1.075));
	assert_true(is_logged(&decisions, 1.11));
	decisions_release(&decisions);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_repeated_method_is_logged_only_if_it_costs_more_quality),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

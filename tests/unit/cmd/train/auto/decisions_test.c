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

static void count_hosts_line(const char *text)
{
	lines += strstr(text, "auto: step 3: 2 hosts, local_sgd") && strstr(text, "more steps");
}

static void leaving_out_hosts_names_their_method(void **state)
{
	char a[] = "a", b[] = "b", c[] = "c", summary[] = "2 hosts, local_sgd, period 4";
	struct choice choice = decision_exact(3, 3, CHOICE_SPARSE);
	struct decisions decisions = { 0 };

	(void)state;
	choice.summary = summary;
	choice.factor = 1.1;
	choice.keeps = (bool[]){ true, true, false };
	decisions_add(&decisions, &choice, (char *[]){ a, b, c });
	lines = 0;
	log_also(count_hosts_line);
	decisions_log(&decisions);
	assert_int_equal(lines, 1);
	decisions_release(&decisions);
}

static void count_shares_line(const char *text)
{
	lines += strstr(text, "shares") != NULL;
}

static void unequal_shares_are_logged_once_whatever_the_length_of_the_summary(void **state)
{
	char a[] = "a", b[] = "b";
	char summaries[][80] = { "bsp" CHOICE_SHARES_TEXT,
				 "streaming local_sgd, period 16, 4 bits" CHOICE_SHARES_TEXT };
	struct choice choice = decision_exact(3, 2, CHOICE_SPARSE);

	(void)state;
	choice.shares = (size_t[]){ 5, 3 };
	log_also(count_shares_line);
	for (size_t i = 0; i < 2; i++) {
		struct decisions decisions = { 0 };

		choice.summary = summaries[i];
		lines = 0;
		while (decisions.count < 2) {
			decisions_add(&decisions, &choice, (char *[]){ a, b });
			decisions_log(&decisions);
			assert_int_equal(lines, 1);
		}
		decisions_release(&decisions);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_repeated_method_is_logged_only_if_it_costs_more_quality),
		cmocka_unit_test(leaving_out_hosts_names_their_method),
		cmocka_unit_test(unequal_shares_are_logged_once_whatever_the_length_of_the_summary),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

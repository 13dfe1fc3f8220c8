/* When the owner of a machine needs it. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/config/owner.h"

static struct owner terms(const char *hours)
{
	struct owner owner = { .given = true };
	struct error err;

	if (owner_read_hours(&owner, hours, &err) < 0)
		fail_msg("%s", err.text);
	return owner;
}

static bool needs(const struct owner *owner, struct owner_load *load, struct owner_sample sample)
{
	struct buf why = { 0 };
	bool needed = owner_needs(owner, load, &sample, &why);

	assert_int_equal(needed, why.length > 0);
	buf_release(&why);
	return needed;
}

static bool needs_at(const char *hours, int hour, int minute)
{
	struct owner owner = terms(hours);
	struct owner_load load = { 0 };

	return needs(&owner, &load, (struct owner_sample){ .minute = hour * 60 + minute });
}

static void hours_may_pass_midnight(void **state)
{
	(void)state;
	assert_true(needs_at("19:00-08:00", 18, 59));
	assert_false(needs_at("19:00-08:00", 19, 0));
	assert_false(needs_at("19:00-08:00", 0, 0));
	assert_false(needs_at("19:00-08:00", 7, 59));
	assert_true(needs_at("19:00-08:00", 8, 0));
	assert_true(needs_at("12:00-13:30", 11, 59));
	assert_false(needs_at("12:00-13:30", 13, 29));
	assert_true(needs_at("12:00-13:30", 13, 30));
	assert_false(needs_at("18:00-24:00", 23, 59));
	assert_true(needs_at("18:00-24:00", 0, 0));
}

static void other_terms_are_refused(void **state)
{
	static const char *const hours[] = { "",
					     "19-8",
					     "19:00",
					     "19:00-25:00",
					     "19:60-08:00",
					     "24:01-08:00",
					     "19:00-08:00x",
					     "0:00-24:00" };
	static const char *const shares[] = { "", "25", "0%", "x%", "-5%", "nan%", "25%%" };
	struct owner owner = { 0 };
	struct error err;

	(void)state;
	for (size_t i = 0; i < sizeof(hours) / sizeof(*hours); i++)
		assert_int_equal(owner_read_hours(&owner, hours[i], &err), -1);
	for (size_t i = 0; i < sizeof(shares) / sizeof(*shares); i++)
		assert_int_equal(owner_read_cpu(&owner, shares[i], &err), -1);
}

static void only_a_lasting_load_is_an_owner(void **state)
{
	struct owner owner = { .given = true, .cpu = 0.25 };
	struct owner_load load = { 0 };

	(void)state;
	for (int i = 0; i < 4; i++)
		assert_false(needs(&owner, &load, (struct owner_sample){ .cpu = 2 }));
	assert_false(needs(&owner, &load, (struct owner_sample){ .cpu = 0.1 }));
	for (int i = 0; i < 4; i++)
		assert_false(needs(&owner, &load, (struct owner_sample){ .cpu = 0.3 }));
	assert_false(owner_is_sure(&owner, &load));
	assert_true(needs(&owner, &load, (struct owner_sample){ .cpu = 0.3 }));
	assert_true(owner_is_sure(&owner, &load));
}

static void input_and_the_file_count_at_once(void **state)
{
	struct owner owner = { .given = true, .idle_s = 900 };
	struct owner_load load = { 0 };

	(void)state;
	assert_true(needs(&owner, &load, (struct owner_sample){ .input_s = 899 }));
	assert_false(needs(&owner, &load, (struct owner_sample){ .input_s = 900 }));
	assert_true(needs(&owner, &load, (struct owner_sample){ .input_s = 900, .busy = true }));
}

static void terms_survive_printing(void **state)
{
	struct owner owner = terms("19:00-08:05"), again;
	struct buf text = { 0 };

	(void)state;
	owner.cpu = 1.5;
	owner.idle_s = 900;
	owner_print(&owner, &text);
	assert_string_equal(buf_text(&text), "hours: 19:00-08:05, cpu: 150%, idle: 900s");
	again = owner_parse(buf_text(&text));
	assert_int_equal(again.from, owner.from);
	assert_int_equal(again.until, owner.until);
	assert_true(again.given && again.cpu == 1.5 && again.idle_s == 900);
	again = owner_parse("idle: 0s");
	assert_true(again.given && again.from == again.until && again.cpu == 0);
	buf_release(&text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hours_may_pass_midnight),
		cmocka_unit_test(other_terms_are_refused),
		cmocka_unit_test(only_a_lasting_load_is_an_owner),
		cmocka_unit_test(input_and_the_file_count_at_once),
		cmocka_unit_test(terms_survive_printing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

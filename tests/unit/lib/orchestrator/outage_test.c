/* A host whose link is down is waited for, and no longer than that. */
#include "tests/support/unit.h"

#include "lib/base/memory.h"
#include "lib/orchestrator/channel.h"

static void waits_as_long_as_it_should(void **state)
{
	static const struct {
		enum outage before;
		bool reachable;
		double silent_s, patience_s, wait_s;
		enum outage after;
	} cases[] = {
		{ OUTAGE_NONE, false, 5, 20, 20, OUTAGE_DOWN }, /* a link fails */
		{ OUTAGE_NONE, false, 5, 0, 0, OUTAGE_NONE },	/* nobody wants to wait */
		{ OUTAGE_NONE, false, 5, 5, 0, OUTAGE_NONE },	/* nor for longer than this */
		{ OUTAGE_NONE, true, 5, 20, 0, OUTAGE_NONE },	/* the worker hangs, not the link */
		{ OUTAGE_DOWN, false, 22, 20, 0, OUTAGE_DOWN }, /* the link stays down */
		{ OUTAGE_DOWN, true, 20, 20, 41, OUTAGE_BACK }, /* TCP has yet to resend */
		{ OUTAGE_BACK, true, 41, 20, 0, OUTAGE_BACK },	/* it has, and nobody is there */
		{ OUTAGE_BACK, false, 41, 20, 0, OUTAGE_BACK }, /* the link failed again */
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		enum outage outage = cases[i].before;
		double wait_s = outage_wait(&outage, cases[i].reachable, cases[i].silent_s,
					    cases[i].patience_s);

		if (wait_s != cases[i].wait_s || outage != cases[i].after)
			fail_msg("case %zu: %g s, state %d", i, wait_s, (int)outage);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(waits_as_long_as_it_should),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

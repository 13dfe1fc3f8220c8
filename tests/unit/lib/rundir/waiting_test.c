/* The advice for ranks that mostly wait, from simulated reports. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/links/links.h"
#include "lib/plan/choice_search.h"
#include "lib/protocol/control.h"
#include "lib/rundir/waiting.h"

enum { WORLD = 4, BYTES = 1 << 20 };

static const int host_of[WORLD] = { 0, 1, 2, 3 };
static const struct choice_env job = { .host_of = host_of,
				       .world = WORLD,
				       .bytes = BYTES,
				       .bucket_bytes = BYTES,
				       .batch = 256,
				       .steps = 10000,
				       .fewest = 1,
				       .most = CHOICE_OVERLAP };

struct steps {
	double compute_s, network_s;
	double extra_s; /* computation of a straggler */
	bool rotates;	/* the straggler changes in every step */
	size_t period;	/* steps between exchanges; 0: 1 */
};

static bool add_step(struct waiting *waiting, const struct steps *steps, size_t step)
{
	bool sends = steps->period == 0 || step % steps->period == 0;
	struct control_step parts[WORLD];

	for (size_t i = 0; i < WORLD; i++) {
		bool slow = i == (steps->rotates ? step % WORLD : 0);
		double waits_s = (sends ? steps->network_s : 0) + (slow ? 0 : steps->extra_s);

		parts[i] = (struct control_step){ .step_s = steps->compute_s +
							    (slow ? steps->extra_s : 0) + waits_s,
						  .comm_s = waits_s,
						  .exposed_comm_s = waits_s,
						  .count = 64,
						  .traffic.payload = sends ? BYTES * 3 / 2 : 0 };
	}
	return waiting_add(waiting, parts);
}

/* Returns the advice after the first interval, or "". */
static const char *advice_on(struct steps steps, const struct choice_env *env)
{
	static char text[256];
	struct waiting *waiting = waiting_new(WORLD);
	char *advice;

	for (size_t step = 1; !add_step(waiting, &steps, step);)
		step++;
	advice = waiting_advice(waiting, env);
	snprintf(text, sizeof(text), "%s", advice ? advice : "");
	free(advice);
	waiting_free(waiting);
	return text;
}

static void contains(const char *text, const char *part)
{
	if (!strstr(text, part))
		fail_msg("'%s' lacks '%s'", text, part);
}

static void intervals_double_and_cover_whole_periods(void **state)
{
	const struct steps steps = { .compute_s = 0.125, .network_s = 1, .period = 8 };
	struct waiting *waiting = waiting_new(WORLD);

	(void)state;
	for (size_t step = 1; step <= 160; step++) /* a period takes 2 s */
		assert_int_equal(add_step(waiting, &steps, step),
				 step == 32 || step == 72 || step == 152);
	waiting_free(waiting);
}

static void a_slow_network_gets_the_gain_of_auto_or_of_one_host(void **state)
{
	(void)state;
	contains(advice_on((struct steps){ .compute_s = 0.08, .network_s = 0.42 }, &job),
		 "ranks spend 84 % of their time waiting for the network; --auto would be about ");
	contains(advice_on((struct steps){ .compute_s = 1e-4, .network_s = 0.9996 }, &job),
		 "over 99 % of their time waiting for the network; one host alone would be over "
		 "10 times faster");
}

static void the_gain_is_at_most_what_the_waiting_allows(void **state)
{
	const struct steps steps = {
		.compute_s = 0.001, .network_s = 0.3, .extra_s = 0.099, .rotates = true
	};

	(void)state;
	contains(advice_on(steps, &job),
		 "75 % of their time waiting for the network; one host alone would "
		 "be about 4.0 times faster");
}

static void ranks_that_mostly_compute_get_no_advice(void **state)
{
	(void)state;
	assert_string_equal(advice_on((struct steps){ .compute_s = 0.3, .network_s = 0.25 }, &job),
			    "");
	assert_string_equal(
		advice_on((struct steps){ .compute_s = 0.1, .network_s = 0.7, .period = 8 }, &job),
		"");
}

static void stragglers_are_reported_only_if_shares_help(void **state)
{
	struct steps steps = { .compute_s = 0.1, .network_s = 0.001, .extra_s = 0.5 };
	struct choice_env fixed = job;

	(void)state;
	fixed.batch = 0;
	fixed.fewest = 0;
	contains(advice_on(steps, &job),
		 "% of their time waiting, as some compute more slowly; --auto would");
	assert_string_equal(advice_on(steps, &fixed), "");
	steps.rotates = true;
	steps.extra_s = 0.25;
	steps.compute_s = 0.05;
	assert_null(strstr(advice_on(steps, &job), "network"));
}

static void known_links_limit_the_gain_from_the_network_only(void **state)
{
	struct choice_env env = job;
	struct links fast;

	(void)state;
	links_init(&fast, (const char *const[]){ "a", "b", "c", "d" }, WORLD);
	for (size_t i = 0; i < WORLD * WORLD; i++)
		fast.pairs[i] = (struct link_pair){ .bytes_per_s = 1e10 };
	env.links = &fast;
	assert_string_equal(advice_on((struct steps){ .compute_s = 0.08, .network_s = 0.42 }, &env),
			    "");
	contains(advice_on((struct steps){ .compute_s = 0.1, .extra_s = 0.5 }, &env),
		 "smaller shares");
	links_release(&fast);
}

static void the_gain_counts_the_extra_steps(void **state)
{
	const struct choice best = { .step_s = 0.1, .factor = 1.25, .single_s = NAN };
	char *advice = choice_speedup(&best, 0.525, 1.3, INFINITY);

	(void)state;
	assert_string_equal(advice, "--auto would be about 4.2 times faster");
	assert_null(choice_speedup(&best, 0.16, 1.3, INFINITY));
	assert_null(choice_speedup(&best, NAN, 1.3, INFINITY));
	free(advice);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(intervals_double_and_cover_whole_periods),
		cmocka_unit_test(a_slow_network_gets_the_gain_of_auto_or_of_one_host),
		cmocka_unit_test(the_gain_is_at_most_what_the_waiting_allows),
		cmocka_unit_test(ranks_that_mostly_compute_get_no_advice),
		cmocka_unit_test(stragglers_are_reported_only_if_shares_help),
		cmocka_unit_test(known_links_limit_the_gain_from_the_network_only),
		cmocka_unit_test(the_gain_counts_the_extra_steps),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Groups of a partial allreduce, in a simulated time: fast ranks stay together, slow ones do not
 * hold them up. */
#include "tests/support/unit.h"

#include <math.h>

#include "runtime/device/rng.h"
#include "runtime/sync/core/sync_internal.h"
#include "runtime/sync/gossip/prague_groups.h"

enum { WORLD = 8, EVENTS = 20000 };

struct race {
	double pace[WORLD]; /* seconds of a step */
	size_t steps[WORLD];
};

/* Every step takes a little longer or shorter, as on real machines. */
static double duration(const struct race *race, int place, uint64_t event)
{
	struct rng rng = rng_make(1, RNG_GRAPH, (uint64_t)place, event);

	return race->pace[place] * (0.9 + 0.2 * rng_uniform(&rng, 0));
}

/* Averaging takes no time. Returns when the last step ended. */
static double simulate(struct race *race, uint64_t seed)
{
	struct sync owner = { 0 };
	struct sync_env env = { .world = &(struct group){ .count = WORLD },
				.seed = seed,
				.sync = &owner };
	struct prague_groups *groups = prague_groups_new(&env, 3, 4);
	double done[WORLD], now = 0; /* when a rank's step ends; INFINITY: it waits */

	for (int i = 0; i < WORLD; i++)
		done[i] = duration(race, i, 0);
	for (uint64_t event = 1; event <= EVENTS; event++) {
		const int *members;
		int next = 0, count;

		for (int i = 1; i < WORLD; i++)
			next = done[i] < done[next] ? i : next;
		now = done[next];
		done[next] = (double)INFINITY;
		count = prague_rule.ready(groups, next, &members);
		for (int i = 0; i < count; i++) {
			race->steps[members[i]]++;
			done[members[i]] = now + duration(race, members[i], event);
		}
	}
	sync_arrays_release(&owner.arrays);
	return now;
}

static void equally_fast_ranks_do_as_many_steps(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 5; seed++) {
		struct race race = { .pace = { 1, 1, 1, 1, 1, 1, 1, 1 } };

		simulate(&race, seed);
		for (int i = 0; i < WORLD; i++)
			assert_in_range(race.steps[i], EVENTS / WORLD * 0.97,
					EVENTS / WORLD * 1.03);
	}
}

static void nobody_waits_for_a_rank_that_is_always_slow(void **state)
{
	struct race even = { .pace = { 1, 1, 1, 1, 1, 1, 1, 1 } };
	struct race one_slow = { .pace = { 1, 1, 1, 1, 1, 1, 1, 10 } };
	double took = simulate(&even, 1), slowed = simulate(&one_slow, 1);

	(void)state;
	for (int i = 0; i < 7; i++)
		assert_true((double)one_slow.steps[i] / slowed >
			    0.9 * (double)even.steps[i] / took);
	assert_true(one_slow.steps[7] > 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(equally_fast_ranks_do_as_many_steps),
		cmocka_unit_test(nobody_waits_for_a_rank_that_is_always_slow),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

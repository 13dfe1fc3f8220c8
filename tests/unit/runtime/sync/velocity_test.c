/* Momentum of ranks that have samples of their own: it follows the averages, whatever makes them.
 */
#include "tests/support/unit.h"

#include "runtime/sync/registry.h"
#include "tests/support/rounds.h"

enum { PERIOD = 4 };

static const size_t samples[WORLD_MAX] = { 100, 200, 300, 400 };

static const char *const period[] = { "period", "4", NULL };

static const struct sync_strategy *strategy_of(const struct entry *entry)
{
	struct part part = { .entry = entry };

	return PART_AS(&part, struct sync_strategy);
}

static struct trial like(const char *name)
{
	const struct entry *entry = registry_find(&sync_strategies, name);
	const char *const *options = strategy_of(entry)->weighs ? period : NULL;

	return (struct trial){ .strategy = name,
			       .options = options,
			       .world = WORLD_MAX,
			       .steps = 3 * PERIOD,
			       .all_steps = 3 * PERIOD,
			       .samples = samples,
			       .rate = 0.1f,
			       .momentum = 0.9f };
}

static void an_average_gives_all_ranks_the_same_momentum(void **state)
{
	(void)state;
	for (const char *const *name =
		     (const char *const[]){ "local_sgd", "fedavg", "diloco", NULL };
	     *name; name++) {
		struct trial trial = like(*name), *ran = trial_ran(&trial);

		for (size_t i = 0; i < COUNT; i++) {
			float way = ran->x[2 * PERIOD][0][i] - ran->x[3 * PERIOD][0][i];

			assert_true(ran->slot[1][i] == ran->slot[0][i]);
			if (strcmp(*name, "diloco") != 0) /* whose outer momentum goes further */
				assert_float_equal(ran->slot[0][i], way / (PERIOD * trial.rate),
						   1e-4);
		}
		free(ran);
	}
}

/* Two ranks agree in every step; nothing of their own is left. */
static void neighbours_have_the_same_momentum(void **state)
{
	(void)state;
	for (const char *const *name = (const char *const[]){ "ds_sync", "dpsgd", "sgp", NULL };
	     *name; name++) {
		struct trial trial = like(*name), *ran;

		trial.world = 2;
		trial.samples = (const size_t[]){ 100, 100 };
		ran = trial_ran(&trial);
		for (size_t i = 0; i < COUNT; i++) {
			assert_true(ran->slot[0][i] != 0);
			assert_float_equal(ran->slot[0][i], ran->slot[1][i], 1e-5);
		}
		free(ran);
	}
}

static void runs_that_stop_within_a_period_go_on_as_if_they_had_not(void **state)
{
	(void)state;
	for (size_t s = 0; sync_strategies.entries[s]; s++) {
		struct trial trial = like(sync_strategies.entries[s]->name);

		const struct sync_strategy *strategy = strategy_of(sync_strategies.entries[s]);

		if (strategy->uses_head || strategy->compute || strategy->method)
			continue;
		if (!strategy->async && !strategy->chosen_by_plan)
			assert_true(trial_resumes(&trial, PERIOD + 2));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_average_gives_all_ranks_the_same_momentum),
		cmocka_unit_test(neighbours_have_the_same_momentum),
		cmocka_unit_test(runs_that_stop_within_a_period_go_on_as_if_they_had_not),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Tests how the options of a recipe specialise its strategy. */
/* tags: quick */
#include "tests/support/unit.h"

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/job/job.h"
#include "runtime/job/job_read.h"
#include "runtime/sync/registry.h"
#include "runtime/sync/rounds/round.h"

static struct job job_with(const char *sync)
{
	SCOPED_FREE char *recipe = xasprintf("data: synthetic\nmodel: mlp\nsync: %s\n", sync);
	struct job job = { 0 };
	struct error err;

	if (job_parse(&job, recipe, &err) < 0)
		fail_msg("%s", err.text);
	return job;
}

static void a_job_has_the_strategy_that_its_options_call_for(void **state)
{
	struct job waiting = job_with("fedavg");
	struct job open = job_with("{strategy: fedavg, quorum: 0.5, period: 7}");
	const struct part declared = { .entry = registry_find(&sync_strategies, "fedavg") };

	(void)state;
	assert_null(job_strategy(&waiting)->async);
	assert_false(job_strategy(&waiting)->uses_aggregators);
	assert_non_null(job_strategy(&open)->async);
	assert_true(job_strategy(&open)->uses_aggregators);
	assert_true(sync_sends_deltas(job_strategy(&open)));
	assert_string_equal(open.sync.entry->name, "fedavg");
	assert_int_equal(((const struct round_params *)open.sync.params)->period, 7);
	assert_null(PART_AS(&declared, struct sync_strategy)->async);
	job_release(&waiting);
	job_release(&open);
}

static void resolving_again_or_without_a_strategy_changes_nothing(void **state)
{
	struct job job = job_with("sparseloco");
	struct part resolved = job.sync, empty = { 0 };

	(void)state;
	sync_resolve(&job.sync);
	assert_ptr_equal(job.sync.entry, resolved.entry);
	assert_ptr_equal(job.sync.params, resolved.params);
	sync_resolve(&empty);
	assert_null(empty.entry);
	job_release(&job);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_job_has_the_strategy_that_its_options_call_for),
		cmocka_unit_test(resolving_again_or_without_a_strategy_changes_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

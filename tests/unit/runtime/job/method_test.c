/* Methods, through the rules that shared code calls. */
/* tags: quick */
#include "runtime/job/job_read.h"
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/job/job.h"
#include "runtime/job/method.h"
#include "runtime/sync/registry.h"

static int parse(struct job *job, const char *rest, struct error *err)
{
	SCOPED_FREE char *recipe = xasprintf("data: {format: csv, train: a.csv}\n"
					     "model: {preset: mlp}\n%s\n",
					     rest);

	return job_parse(job, recipe, err);
}

static void every_method_has_a_backend(void **state)
{
	size_t count = 0;

	(void)state;
	for (const struct entry *const *at = sync_strategies.entries; *at; at++) {
		struct part part = { .entry = *at };
		bool has_method = PART_AS(&part, struct sync_strategy)->method != NULL;

		assert_int_equal(method_of(&part)->create != NULL, has_method);
		count += has_method;
	}
	assert_true(count > 0);
	assert_null(method_of(&(struct part){ 0 })->create);
}

static void a_method_expands_its_shorthand_keys(void **state)
{
	struct job job = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(parse(&job, "sync: {strategy: ist, local_steps: 3}", &err), 0);
	job_release(&job);
}

static void defaults_of_a_method_yield_to_given_keys(void **state)
{
	struct job job = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(parse(&job, "sync: ds_lsr1\ntrain: {eval_every: 2}", &err), 0);
	assert_int_equal(job.params.epochs, 100);
	assert_int_equal(job.params.eval_every, 2);
	assert_int_equal(job_batch(&job, 1000), 1000);
	job_release(&job);
}

static void a_method_reports_a_missing_setting(void **state)
{
	struct job job = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(parse(&job, "sync: fedbcd", &err), -1);
	assert_non_null(strstr(err.text, "set data.where to hosts"));
	job_release(&job);
}

static void a_solver_warns_only_while_its_objective_changes(void **state)
{
	struct part part = { .entry = registry_find(&sync_strategies, "gadmm") };
	const struct method_rules *rules = &method_of(&part)->rules;
	SCOPED_BUF struct buf text = { 0 };

	(void)state;
	rules->review(&(struct loss_trend){ .step = 75, .before = 1, .last = 1.05 }, &text);
	assert_int_equal(text.length, 0);
	rules->review(&(struct loss_trend){ .step = 75, .before = 1, .last = 0.5 }, &text);
	assert_string_equal(buf_text(&text),
			    "the objective fell from 1 to 0.5 after step 75; raise train.epochs");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_method_has_a_backend),
		cmocka_unit_test(a_method_expands_its_shorthand_keys),
		cmocka_unit_test(defaults_of_a_method_yield_to_given_keys),
		cmocka_unit_test(a_method_reports_a_missing_setting),
		cmocka_unit_test(a_solver_warns_only_while_its_objective_changes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The backend that a recipe chooses, and the recipes that it refuses. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/recipe.h"
#include "lib/links/links.h"
#include "runtime/backend/calibrate.h"
#include "runtime/backend/registry.h"
#include "runtime/backend/share.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_read.h"

struct trial {
	struct settings given, resolved;
	struct job job;
	struct dataset train, test;
	struct backend_env env;
};

static void trial_begin(struct trial *t, const char *recipe)
{
	char *text = xasprintf(
		"data: {format: synthetic, samples: 40, features: 4, classes: 2}\n%s\n", recipe);
	struct problems problems = { 0 };
	struct error err;

	*t = (struct trial){ .env = { .job = &t->job,
				      .train = &t->train,
				      .test = &t->test,
				      .world = 1,
				      .ranks_here = 1,
				      .quiet = true } };
	assert_int_equal(recipe_parse(&t->given, text, strlen(text), "r", &problems, &err), 0);
	job_expand(&t->given);
	job_read(&t->job, &t->given, &t->resolved, &problems);
	assert_string_equal(buf_text(&problems.text), "");
	assert_int_equal(dataset_load(&t->job.data, 1, &t->train, &t->test, &err), 0);
	problems_release(&problems);
	free(text);
}

static void trial_end(struct trial *t)
{
	dataset_release(&t->train);
	dataset_release(&t->test);
	job_release(&t->job);
	settings_release(&t->given);
	settings_release(&t->resolved);
}

static void refuses(const char *recipe, const char *message)
{
	struct backend *backend;
	struct trial t;
	struct error err;

	trial_begin(&t, recipe);
	assert_int_equal(backend_new(&backend, &t.env, &err), -1);
	if (!strstr(err.text, message))
		fail_msg("'%s' is not in '%s'", message, err.text);
	trial_end(&t);
}

static void a_method_refuses_what_it_cannot_train(void **state)
{
	(void)state;
	refuses("model: {preset: softmax}\ntrain: {batch: 8}\nsync: {strategy: ist}",
		"'ist' needs a multilayer perceptron");
	refuses("model: {preset: mlp, hidden: [4], init_from: /dev/null/weights}\n"
		"train: {batch: 8}\nsync: {strategy: ist}",
		"/dev/null/weights");
	refuses("model: {preset: mlp, hidden: [4], dropout: 0.1}\nsync: {strategy: gadmm}",
		"needs a fixed loss for each sample");
}

static void subnets_train_at_the_rate_of_the_recipe(void **state)
{
	struct backend *backend;
	struct trial t;
	struct error err;

	(void)state;
	trial_begin(&t, "model: {preset: mlp, hidden: [4]}\nsync: {strategy: ist}\n"
			"train: {batch: 8, optimizer: {name: sgd, lr: 0.25}}");
	assert_int_equal(backend_new(&backend, &t.env, &err), 0);
	assert_true(backend->ops->rate(backend, 0) == 0.25);
	backend_free(backend);
	trial_end(&t);
}

/* With zero weights, every sample has the loss log 2, whatever its class weighs. */
static void the_loss_with_class_weights_is_a_weighted_mean(void **state)
{
	struct backend *backend;
	struct trial t;
	struct error err;

	(void)state;
	trial_begin(&t, "model: {preset: softmax}\ntrain: {batch: 8, class_weights: balanced}");
	assert_int_equal(backend_new(&backend, &t.env, &err), 0);
	memset(backend->weight, 0, model_count(backend->model) * sizeof(float));
	assert_true(fabs(backend->ops->loss(backend, 0, backend->weight) - log(2)) < 1e-5);
	backend_free(backend);
	trial_end(&t);
}

static void a_speed_measurement_reports_why_a_step_is_impossible(void **state)
{
	struct shares shares;
	struct trial t;
	struct error err;

	(void)state;
	trial_begin(&t, "model: {preset: softmax}\ntrain: {batch: 50}");
	assert_int_equal(shares_measure(&shares, &t.env, NULL, &err), -1);
	assert_string_equal(err.text,
			    "train.batch: 50 exceeds the number of training samples (40)");
	trial_end(&t);
}

static void a_model_without_blocks_measures_only_the_memory_of_a_host(void **state)
{
	struct link_host host;
	struct model_env model;
	struct trial t;
	struct error err;

	(void)state;
	trial_begin(&t, "model: {preset: softmax}\ntrain: {batch: 8}");
	model = job_model_env(&t.job, &t.train);
	assert_int_equal(calibrate_host(&host, &t.job, &model, 1, &err), 0);
	assert_true(host.memory_bytes > 0);
	assert_false(host.block_flops_per_s > 0);
	model.classes = 1;
	assert_int_equal(calibrate_host(&host, &t.job, &model, 1, &err), -1);
	assert_non_null(strstr(err.text, "class"));
	trial_end(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_method_refuses_what_it_cannot_train),
		cmocka_unit_test(subnets_train_at_the_rate_of_the_recipe),
		cmocka_unit_test(the_loss_with_class_weights_is_a_weighted_mean),
		cmocka_unit_test(a_speed_measurement_reports_why_a_step_is_impossible),
		cmocka_unit_test(a_model_without_blocks_measures_only_the_memory_of_a_host),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

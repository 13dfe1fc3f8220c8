/* Streaming rounds: fragments that are averaged in the background and merged later. */
/* tags: threads */
#include "tests/support/unit.h"

#include "lib/plan/plan.h"
#include "tests/support/rounds.h"

struct timing {
	size_t period, fragments, delay;
};

struct options {
	char numbers[3][8];
	const char *words[7];
};

static const char *const *options_of(struct options *options, const struct timing *timing)
{
	static const char *const keys[] = { "period", "fragments", "delay" };
	size_t values[] = { timing->period, timing->fragments, timing->delay };

	*options = (struct options){ 0 };
	for (size_t i = 0; i < 3; i++) {
		snprintf(options->numbers[i], sizeof(options->numbers[i]), "%zu", values[i]);
		options->words[2 * i] = keys[i];
		options->words[2 * i + 1] = options->numbers[i];
	}
	return options->words;
}

/* One coordinate of all ranks, in double precision. */
struct coordinate {
	double weight[WORLD_MAX], sent[WORLD_MAX], model, velocity;
	size_t due; /* completed steps at the next merge; 0: none */
};

static void merge(struct coordinate *c, const struct trial *trial, const struct timing *timing)
{
	double rest = 0.5 * (double)timing->delay / (double)timing->period, mean;
	bool outer = strcmp(trial->strategy, "diloco") == 0;
	double change = 0;

	for (int r = 0; r < trial->world; r++)
		change += trial->share[r] * (c->sent[r] - c->model);
	mean = c->model + change;
	c->velocity = 0.5 * c->velocity + change;
	c->model += outer ? 0.7 * (change + 0.5 * c->velocity) : change;
	for (int r = 0; r < trial->world; r++)
		c->weight[r] += c->model - mean + (1 - rest) * (mean - c->sent[r]);
}

static void assert_follows_the_rule(const struct trial *trial, const struct timing *timing,
				    size_t i)
{
	size_t fragment = i / (COUNT / timing->fragments);
	size_t phase = (fragment + 1) * timing->period / timing->fragments % timing->period;
	struct coordinate c = { .model = trial->x[0][0][i] };

	for (int r = 0; r < trial->world; r++)
		c.weight[r] = c.model;
	for (size_t s = 0; s < trial->steps; s++) {
		size_t completed = trial->first_step + s + 1;

		for (int r = 0; r < trial->world; r++)
			c.weight[r] -= 0.1 * trial->gradient[s][r][i];
		if (c.due == completed)
			merge(&c, trial, timing);
		if (completed % timing->period == phase) {
			memcpy(c.sent, c.weight, sizeof(c.sent));
			c.due = completed + timing->delay;
			if (timing->delay == 0)
				merge(&c, trial, timing);
		}
		for (int r = 0; r < trial->world; r++)
			assert_true(fabs(c.weight[r] - trial->x[s + 1][r][i]) < 1e-5);
	}
}

/* With unequal shares, and created in the middle of a period. */
static void fragments_are_merged_after_the_delay_and_keep_local_progress(void **state)
{
	static const struct timing timings[] = {
		{ 1, 1, 1 }, { 2, 2, 2 }, { 4, 1, 4 }, { 7, 3, 2 }, { 6, 4, 0 }
	};
	struct options options;

	(void)state;
	for (size_t k = 0; k < 2 * ARRAY_SIZE(timings); k++) {
		struct trial *trial =
			trial_ran(&(struct trial){ .strategy = k % 2 ? "diloco" : "local_sgd",
						   .options = options_of(&options, &timings[k / 2]),
						   .world = 3,
						   .share = (const double[]){ 0.5, 0.125, 0.375 },
						   .first_step = 5,
						   .steps = 30,
						   .rate = 0.1f });

		for (size_t i = 0; i < COUNT; i++)
			assert_follows_the_rule(trial, &timings[k / 2], i);
		free(trial);
	}
}

static void a_run_resumes_exactly_with_fragments_in_flight(void **state)
{
	static const char *const schemes[] = { "none", "topk", "qsgd", "dq_sgd" };
	struct options options;

	(void)state;
	for (size_t k = 0; k < 2 * ARRAY_SIZE(schemes); k++)
		for (size_t stop = 9; stop < 12; stop++)
			assert_true(trial_resumes(
				&(struct trial){
					.strategy = k % 2 ? "diloco" : "local_sgd",
					.options =
						options_of(&options, &(struct timing){ 5, 2, 4 }),
					.compressor = schemes[k / 2],
					.samples = stop % 2 ? (const size_t[]){ 5, 2, 3 } : NULL,
					.world = 3,
					.steps = 25,
					.rate = 0.1f,
					.momentum = 0.5f },
				stop));
}

/* The mean of the weights moves by the mean gradient, whatever a scheme or an owner leaves out. */
static void assert_preserves_the_mean(const struct trial *trial)
{
	for (size_t i = 0; i < COUNT; i++) {
		double expected = trial->x[0][0][i], mean = 0;

		for (int r = 0; r < trial->world; r++) {
			for (size_t s = 0; s < trial->steps; s++)
				expected -= 0.1 * trial->share[r] * trial->gradient[s][r][i];
			mean += trial->share[r] * trial->x[trial->steps][r][i];
		}
		assert_true(fabs(mean - expected) < 1e-4);
	}
}

static void every_scheme_and_collective_preserves_the_mean_and_agrees_on_the_model(void **state)
{
	struct options options;

	(void)state;
	for (const struct entry *const *entry = compressors.entries; *entry; entry++) {
		for (int owners = 0; owners < 2 && strcmp((*entry)->name, "auto") != 0; owners++) {
			struct trial *trial = trial_ran(&(struct trial){
				.strategy = "local_sgd",
				.options = options_of(&options, &(struct timing){ 3, 2, 3 }),
				.compressor = (*entry)->name,
				.collective = owners ? EXCHANGE_OWNERS : EXCHANGE_GATHER,
				.share = (const double[]){ 0.5, 0.125, 0.375 },
				.world = 3,
				.steps = 20,
				.rate = 0.1f });

			assert_preserves_the_mean(trial);
			for (int r = 1; r < trial->world; r++)
				assert_memory_equal(trial_kept(trial, r, "model"),
						    trial_kept(trial, 0, "model"),
						    COUNT * sizeof(float));
			free(trial);
		}
	}
}

static void the_first_average_is_already_compressed(void **state)
{
	struct options options;
	struct trial *trial = trial_ran(
		&(struct trial){ .strategy = "local_sgd",
				 .options = options_of(&options, &(struct timing){ 4, 1, 1 }),
				 .compressor = "qsgd",
				 .world = 2,
				 .first_step = 102,
				 .steps = 3,
				 .rate = 0.1f });

	(void)state;
	assert_in_range(trial->payload[3][0], COUNT / 2, COUNT);
	free(trial);
}

/* Ranks 0 to 2 share a host. Means are linear, so islands preserve the sample-weighted mean. */
static void islands_stay_equal_and_only_their_leaders_send_differences(void **state)
{
	struct trial like = { .strategy = "local_sgd",
			      .options = (const char *const[]){ "period", "4", "delay", "2",
								"islands", "hosts", NULL },
			      .compressor = "qsgd",
			      .share = (const double[]){ 0.125, 0.25, 0.375, 0.25 },
			      .world = 4,
			      .slots = 3,
			      .steps = 18,
			      .rate = 0.1f };
	struct trial *trial = trial_ran(&like);

	(void)state;
	assert_preserves_the_mean(trial);
	for (size_t s = 1; s <= trial->steps; s++) {
		assert_memory_equal(trial->x[s][0], trial->x[s][1], sizeof(trial->x[s][0]));
		assert_memory_equal(trial->x[s][0], trial->x[s][2], sizeof(trial->x[s][0]));
		assert_memory_not_equal(trial->x[s][0], trial->x[s][3], sizeof(trial->x[s][0]));
	}
	/* Rank 3 has sent four differences, each to one rank. */
	assert_in_range(trial->payload[18][3], 4 * COUNT / 2, 4 * COUNT - 1);
	assert_true(trial_resumes(&like, 9));
	free(trial);
}

static void planned_islands_are_the_groups_of_a_hierarchical_plan(void **state)
{
	struct partition groups = { .ranks = (int[]){ 3, 0, 1, 2 },
				    .sizes = (int[]){ 2, 2 },
				    .groups = 2 };
	struct plan plan = { .kind = PLAN_HIERARCHICAL, .schedule = { 4, 1, &groups } };
	struct trial *trial = trial_ran(&(struct trial){
		.strategy = "diloco",
		.options = (const char *const[]){ "period", "3", "islands", "planned", NULL },
		.plan = &plan,
		.world = 4,
		.steps = 3,
		.rate = 0.1f });

	(void)state;
	assert_memory_equal(trial->x[2][0], trial->x[2][3], sizeof(trial->x[2][0]));
	assert_memory_equal(trial->x[2][1], trial->x[2][2], sizeof(trial->x[2][0]));
	assert_false(trial_ranks_agree(trial, 2));
	assert_true(trial_ranks_agree(trial, 3));
	free(trial);
}

/* Moves the largest element of a rank's error to `update`, as topk does for 1 % of COUNT. */
static void take_largest(double *error, double *update, double weight)
{
	size_t largest = 0;

	for (size_t i = 0; i < COUNT; i++)
		if (fabs(error[i]) > fabs(error[largest]))
			largest = i;
	update[largest] += weight * error[largest];
	error[largest] = 0;
}

static void sparseloco_follows_its_algorithm(void **state)
{
	struct trial *trial = trial_ran(&(struct trial){
		.strategy = "sparseloco",
		.options = (const char *const[]){ "period", "2", "outer_lr", "1.25", "error_decay",
						  "0.75", NULL },
		.compressor = "topk",
		.world = 3,
		.steps = 40,
		.rate = 0.1f });
	double error[WORLD_MAX][COUNT] = { 0 };

	(void)state;
	for (size_t s = 0; s < trial->steps; s += 2) {
		double update[COUNT] = { 0 };

		for (int r = 0; r < trial->world; r++) {
			for (size_t i = 0; i < COUNT; i++)
				error[r][i] =
					0.75 * error[r][i] - 0.1 * (trial->gradient[s][r][i] +
								    trial->gradient[s + 1][r][i]);
			take_largest(error[r], update, 1.25 / trial->world);
		}
		assert_true(trial_ranks_agree(trial, s + 2));
		for (size_t i = 0; i < COUNT; i++)
			assert_true(fabs(trial->x[s][0][i] + update[i] - trial->x[s + 2][0][i]) <
				    1e-5);
	}
	free(trial);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(fragments_are_merged_after_the_delay_and_keep_local_progress),
		cmocka_unit_test(a_run_resumes_exactly_with_fragments_in_flight),
		cmocka_unit_test(
			every_scheme_and_collective_preserves_the_mean_and_agrees_on_the_model),
		cmocka_unit_test(the_first_average_is_already_compressed),
		cmocka_unit_test(islands_stay_equal_and_only_their_leaders_send_differences),
		cmocka_unit_test(planned_islands_are_the_groups_of_a_hierarchical_plan),
		cmocka_unit_test(sparseloco_follows_its_algorithm),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

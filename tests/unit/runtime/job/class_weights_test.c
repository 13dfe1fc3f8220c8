/* Weights of classes in the loss: the numbers of PyTorch, and sums over unevenly divided batches.
 */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "runtime/data/core/data.h"
#include "runtime/job/class_weights.h"
#include "runtime/job/job.h"
#include "runtime/model/layer.h"

/* A case, with what torch.nn.functional says of it. */
struct known {
	const char *loss;
	size_t rows, outputs;
	float logits[12], targets[4], weights[3];
	double sum; /* of the weights of all rows */
	double mean;
	float gradient[12];
};

static const struct known all_known[] = {
	{ "softmax_cross_entropy",
	  4,
	  3,
	  { 0.5f, -1, 2, 1, 1.5f, -0.5f, -2, 0.25f, 0.75f, 0, 0, 3 },
	  { 2, 0, 1, 1 },
	  { 1, 2.5f, 30 },
	  36,
	  0.5156763792037964,
	  { 0.1460753232240677f, 0.03259380906820297f, -0.17866913974285126f, -0.01810535043478012f,
	    0.015947138890624046f, 0.0021582106128335f, 0.002657614415511489f,
	    -0.04422970488667488f, 0.04157208651304245f, 0.0031443401239812374f,
	    -0.06630010902881622f, 0.06315577030181885f } },
	{ "logistic",
	  4,
	  1,
	  { 0.5f, -1, 2, 0.25f },
	  { 1, 0, 0, 1 },
	  { 3, 0.5f },
	  7,
	  1.120796799659729,
	  { -0.026967190206050873f, 0.11526062339544296f, 0.37748444080352783f,
	    -0.03127310797572136f } },
};

static void losses_and_gradients_are_those_of_pytorch(void **state)
{
	(void)state;
	for (size_t i = 0; i < sizeof(all_known) / sizeof(*all_known); i++) {
		const struct known *k = &all_known[i];
		float gradient[12] = { 0 };
		struct score score = { 0 };

		loss_evaluate((const struct loss *)registry_find(&losses, k->loss),
			      &(struct loss_call){ .logits = k->logits,
						   .targets = k->targets,
						   .rows = k->rows,
						   .outputs = k->outputs,
						   .scale = (float)(1 / k->sum),
						   .dlogits = gradient,
						   .weights = k->weights },
			      &score);
		assert_true(fabs(score.weighted / k->sum - k->mean) < 1e-6);
		for (size_t j = 0; j < k->rows * k->outputs; j++)
			assert_true(fabsf(gradient[j] - k->gradient[j]) < 1e-6f);
	}
}

enum { SAMPLES = 103, BATCH = 20, CLASSES = 3 };

static float targets[SAMPLES];
static const struct dataset train = {
	.count = SAMPLES, .labels = 1, .classes = CLASSES, .targets = targets
};

static struct class_weights *weights_of(char **texts, size_t count)
{
	struct job job = { .params = {
				   .batch = BATCH, .seed = 7, .class_weights = { texts, count } } };
	struct class_weights *weights;
	struct error err = { "" };

	assert_int_equal(class_weights_new(&weights, &job, &train, true, &err), 0);
	assert_non_null(weights);
	return weights;
}

/* Sum of a rank's own weights in a step. */
static double own_sum(struct shard *shard, size_t step, struct batch *batch, const float *weights)
{
	const uint32_t *samples =
		shard_step(shard, step, &batch->count, &batch->first, &batch->total);
	double sum = 0;

	batch->step = step;
	for (size_t i = 0; i < batch->count; i++)
		sum += (double)weights[(size_t)targets[samples[i]]];
	return sum;
}

static void gradients_are_divided_by_the_weights_of_the_global_batch(void **state)
{
	static const int worlds[] = { 1, 2, 5, 8, 16 };
	static const struct shard_params iid = { 0 };
	char one[] = "1=2.5", two[] = "2=30", *texts[] = { one, two };
	struct class_weights *weights = weights_of(texts, 2);

	(void)state;
	for (size_t w = 0; w < sizeof(worlds) / sizeof(*worlds); w++) {
		struct shard *shards[16];

		for (int r = 0; r < worlds[w]; r++)
			shards[r] = shard_new(&iid, &train, BATCH, r, worlds[w], 7);
		for (size_t step = 0; step < 13; step++) { /* the sixth batch has 3 samples */
			double sum = 0, whole = 0;

			for (int r = 0; r < worlds[w]; r++) {
				struct batch batch = { 0 }, weighted;
				static const float expected[] = { 1, 2.5f, 30 };

				sum += own_sum(shards[r], step, &batch, expected);
				weighted = class_weights_add(weights, &batch);
				assert_memory_equal(weighted.class_weights, expected,
						    sizeof(expected));
				whole = weighted.weight_sum;
			}
			assert_true(sum == whole);
		}
		for (int r = 0; r < worlds[w]; r++)
			shard_free(shards[r]);
	}
	class_weights_free(weights);
}

/* compute_class_weight("balanced", ...) */
static void balanced_weights_are_those_of_scikit_learn(void **state)
{
	char balanced[] = "balanced", *texts[] = { balanced };
	struct class_weights *weights = weights_of(texts, 1);
	struct batch batch = { 0 };
	const float *got = class_weights_add(weights, &batch).class_weights;
	size_t counts[CLASSES] = { 0 };

	(void)state;
	for (size_t i = 0; i < SAMPLES; i++)
		counts[(size_t)targets[i]]++;
	assert_true(counts[0] == 85 && counts[1] == 15 && counts[2] == 3);
	assert_true(fabsf(got[0] - 0.40392157f) < 1e-6f);
	assert_true(fabsf(got[1] - 2.28888889f) < 1e-6f);
	assert_true(fabsf(got[2] - 11.44444444f) < 1e-6f);
	class_weights_free(weights);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(losses_and_gradients_are_those_of_pytorch),
		cmocka_unit_test(gradients_are_divided_by_the_weights_of_the_global_batch),
		cmocka_unit_test(balanced_weights_are_those_of_scikit_learn),
	};

	for (size_t i = 0; i < SAMPLES; i++)
		targets[i] = i % 34 == 7 ? 2 : i % 7 == 3 ? 1 : 0;
	return cmocka_run_group_tests(tests, NULL, NULL);
}

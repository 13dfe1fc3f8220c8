/* Every preset on a GPU, compared with the CPU. */
/* tags: unsanitized */
#include "tests/support/unit.h"

#include "runtime/device/cpu.h"
#include "tests/support/gpu.h"
#include "tests/support/model_bench.h"
#include "tests/support/peers.h"

static struct gpu *gpu;

/* Products and sums have another order, which many layers of batch norm amplify. */
static const double near = 3e-6, amplified = 1e-4;

static double nearness(const struct bench *b)
{
	size_t tensors;
	const struct tensor *tensor = model_tensors(b->model, &tensors);

	for (size_t t = 0; t < tensors; t++)
		if (tensor[t].rate > 0)
			return amplified;
	return near;
}

static void compare(const struct bench *b, const char *what, const float *wanted, const float *got,
		    size_t count)
{
	double norm = sqrt(cpu_sum_squares(wanted, count)), miss = 0;

	for (size_t i = 0; i < count; i++)
		miss += pow((double)got[i] - (double)wanted[i], 2);
	if (!(sqrt(miss) <= nearness(b) * norm))
		fail_msg("%s: %s differ by %g of %g on a GPU", b->preset.entry->name, what,
			 sqrt(miss), norm);
}

static void compare_forward(const struct bench *b, struct model *there)
{
	struct score here, score;
	const float *wanted, *got;
	size_t count;

	model_forward(b->model, b->weight, &b->batch, &here);
	model_forward(there, b->weight, &b->batch, &score);
	if (!(fabs(score.loss_sum - here.loss_sum) <= nearness(b) * fabs(here.loss_sum)))
		fail_msg("%s: the loss is %g, and %g on a GPU", b->preset.entry->name,
			 here.loss_sum, score.loss_sum);
	if (model_has_head(there)) /* it keeps no logits */
		return;
	wanted = model_outputs(b->model, &count);
	got = model_outputs(there, &count);
	compare(b, "outputs", wanted, got, count * b->batch.count);
}

/* Training, then evaluation by a model for that alone. */
static void compare_devices(struct bench *b, struct model *there)
{
	struct model_env env = b->env;
	struct model *evaluates;
	struct error err;

	compare_forward(b, there);
	model_backward(b->model, b->weight, &b->batch, b->grad, ignore, NULL);
	model_backward(there, b->weight, &b->batch, b->copy, ignore, NULL);
	compare(b, "gradients", b->grad, b->copy, b->count);
	env.gpu = gpu;
	env.forward_only = true;
	b->batch.training = false;
	assert_int_equal(model_new(&evaluates, &b->preset, &env, &err), 0);
	compare_forward(b, evaluates);
	model_free(evaluates);
	if (gpu_check(gpu, &err) < 0)
		fail_msg("%s: %s", b->preset.entry->name, err.text);
}

/* As narrow as it may be, where the default takes long. */
static const char *const *options_of(const struct entry *entry)
{
	static const char *const narrow[] = { "width", "4", NULL };

	return strcmp(entry->name, "vgg11-small") == 0 ? narrow : NULL;
}

/* Returns whether the preset takes such data. */
static bool compare_preset(const struct entry *entry, const struct kind *kind)
{
	struct model_env env;
	struct model *there;
	struct error err;
	struct bench b;

	if (bench_init(&b, entry, options_of(entry), kind) < 0)
		return false;
	env = b.env;
	env.gpu = gpu;
	if (model_new(&there, &b.preset, &env, &err) < 0)
		fail_msg("%s", err.text);
	compare_devices(&b, there);
	model_free(there);
	bench_release(&b);
	return true;
}

static void every_preset_computes_the_same_on_a_gpu(void **state)
{
	(void)state;
	for (size_t i = 0; models.entries[i]; i++) {
		size_t taken = 0;

		for (size_t k = i % SPACING; k < ARRAY_SIZE(kinds); k += SPACING)
			taken += compare_preset(models.entries[i], &kinds[k]);
		assert_true(taken > 0 || SPACING > 1);
	}
}

/* Ranks that share the batch of `whole`, every other one on a GPU. */
struct cut {
	const struct bench *whole;
	float *grad[PEERS_MAX];
};

static void train_slice(const struct peer *self, void *arg)
{
	struct cut *cut = arg;
	const struct bench *whole = cut->whole;
	struct model_env env = whole->env;
	struct batch batch = whole->batch;
	struct model *model;
	struct score score;
	struct error err;

	env.gpu = self->rank % 2 ? gpu_opened() : NULL;
	assert(model_new(&model, &whole->preset, &env, &err) == 0);
	model_set_peers(model, &self->peers);
	batch.x += self->first * shape_count(&env.input);
	batch.targets += self->first * whole->labels;
	batch.first = self->first;
	batch.count = self->count;
	model_forward(model, whole->weight, &batch, &score);
	model_backward(model, whole->weight, &batch, cut->grad[self->rank], ignore, NULL);
	assert(model_check(model, &err) == 0);
	model_free(model);
	gpu_close(env.gpu);
}

static void ranks_on_gpus_and_processors_normalise_over_one_batch(void **state)
{
	static const char *const options[] = { "width", "4", NULL };
	struct bench b;
	struct cut cut = { .whole = &b };
	struct score score;

	(void)state;
	assert_int_equal(bench_init(&b, registry_find(&models, "resnet20"), options, three), 0);
	model_forward(b.model, b.weight, &b.batch, &score);
	model_backward(b.model, b.weight, &b.batch, b.grad, ignore, NULL);
	for (size_t w = 0; w < ARRAY_SIZE(peers_worlds); w++) {
		for (size_t r = 0; r < peers_worlds[w]; r++)
			cut.grad[r] = xaligned(b.count * sizeof(float));
		peers_run(peers_worlds[w], BATCH, train_slice, &cut);
		memset(b.copy, 0, b.count * sizeof(float));
		for (size_t r = 0; r < peers_worlds[w]; r++) {
			cpu_add(b.copy, cut.grad[r], b.count);
			free(cut.grad[r]);
		}
		compare(&b, "summed gradients", b.grad, b.copy, b.count);
	}
	bench_release(&b);
}

static void orders_of_threads_and_streams_do_not_matter(void **state)
{
	gpu_reorder(every_preset_computes_the_same_on_a_gpu, state);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_preset_computes_the_same_on_a_gpu),
		cmocka_unit_test(orders_of_threads_and_streams_do_not_matter),
		cmocka_unit_test(ranks_on_gpus_and_processors_normalise_over_one_batch),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	gpu = gpu_opened();
	return cmocka_run_group_tests(tests, NULL, NULL);
}

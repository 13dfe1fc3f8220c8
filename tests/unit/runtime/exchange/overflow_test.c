/* Training with a loss scaler equals training without one that leaves out the overflowing steps. */
#include "tests/support/unit.h"

#include <math.h>

#include "runtime/compress/core/rules.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/registry.h"
#include "tests/support/cluster.h"
#include "tests/support/part.h"

enum { WORLD = 3, STATISTICS = 8, COUNT = 1480, STEPS = 9 };

/* The backward pass runs from the last tensor to the first, and each matrix fills a bucket. */
static const struct coder_span spans[] = {
	{ "mean", 0, STATISTICS, 0, true },   { "1.weight", 8, 480, 20, false },
	{ "2.weight", 488, 480, 20, false },  { "2.bias", 968, 32, 0, false },
	{ "3.weight", 1000, 480, 20, false },
};

/* In the first bucket of the first step, in the last bucket, and in the next step again. */
static const struct {
	size_t step, index;
	int rank;
	float value;
} overflows[] = { { 0, COUNT - 1, 0, INFINITY }, { 4, 9, 2, NAN }, { 5, 970, 1, -INFINITY } };

struct trial {
	struct part strategy, scheme;
	struct compress_rules rules;
	struct exchange_params params;
	enum coll_algorithm algorithm;
	bool local; /* ranks keep their own gradients */
	int slots;  /* ranks per host; 0: 1 */
};

struct trainer {
	const struct trial *trial;
	int rank, ranks[WORLD];
	struct group world;
	struct exchange *exchange;
	struct sync *sync;
	float weight[COUNT], grad[COUNT];
};

static void trainer_open(struct trainer *t, const struct trial *trial, struct net *net)
{
	struct exchange_env exchange = { .net = net,
					 .params = trial->params,
					 .differences = trial->local,
					 .algorithm = trial->algorithm,
					 .count = COUNT,
					 .coder = { .compressor = &trial->scheme,
						    .rules = &trial->rules,
						    .seed = 42,
						    .steps = STEPS,
						    .spans = spans,
						    .span_count = ARRAY_SIZE(spans) } };
	struct sync_env env = {
		.net = net, .world = &t->world, .count = COUNT, .budget = { .steps = STEPS }
	};
	struct sync_params params = { .bucket_bytes = 1024 };
	struct error err;

	*t = (struct trainer){ .trial = trial, .rank = net_rank(net) };
	t->world = group_world(t->ranks, WORLD, t->rank);
	env.exchange = t->exchange = exchange_new(&exchange);
	cluster_must(sync_new(&t->sync, &trial->strategy, &params, &env, &err), &err);
}

static void trainer_close(struct trainer *t)
{
	sync_free(t->sync);
	exchange_free(t->exchange);
}

static bool skips(const struct trainer *t, size_t step)
{
	for (size_t i = 0; i < ARRAY_SIZE(overflows); i++)
		if (overflows[i].step == step && (!t->trial->local || overflows[i].rank == t->rank))
			return true;
	return false;
}

static void backward(struct trainer *t, size_t step, float scale)
{
	struct rng rng = rng_make(1, RNG_INIT, (uint64_t)t->rank, step);

	for (size_t i = 0; i < COUNT; i++)
		t->grad[i] =
			(t->weight[i] + (float)rng_normal(&rng, i)) * (i < STATISTICS ? 1 : scale);
}

static int exchange_gradient(struct trainer *t, size_t step, double scale, struct error *err)
{
	sync_step(t->sync, step, t->weight, t->grad);
	for (size_t i = ARRAY_SIZE(spans); i-- > 0;) {
		sync_loss_scale(t->sync, scale);
		sync_ready(t->sync, spans[i].offset, spans[i].count);
	}
	return sync_gradients(t->sync, err);
}

/* Like a scaler, skips the update if any value is not finite. Returns false if it did. */
static bool update(struct trainer *t, size_t step, float scale)
{
	bool finite = true;
	struct error err;

	for (size_t i = 0; i < COUNT; i++)
		finite = finite && isfinite(t->grad[i]);
	for (size_t i = 0; i < COUNT && finite; i++)
		t->weight[i] -= 0.1f * (t->grad[i] / (i < STATISTICS ? 1 : scale));
	cluster_must(sync_weights(t->sync, step, t->weight, &err), &err);
	return finite;
}

/* The scale changes in every step, and is either 1 or beyond the range of float16. */
static void train_scaled(struct trainer *t)
{
	struct error err;

	for (size_t step = 0; step < STEPS; step++) {
		float scale = step % 4 == 1 ? 1 : ldexpf(1, 14 + (int)(step * 3 % 7));

		backward(t, step, scale);
		for (size_t i = 0; i < ARRAY_SIZE(overflows); i++)
			if (overflows[i].step == step && overflows[i].rank == t->rank)
				t->grad[overflows[i].index] = overflows[i].value;
		cluster_must(exchange_gradient(t, step, scale, &err), &err);
		assert(update(t, step, scale) == !skips(t, step));
	}
}

/* A rank with its own gradients cannot leave out a step, as it must take part in the averages. */
static void train_plain(struct trainer *t)
{
	struct error err;

	for (size_t step = 0; step < STEPS; step++) {
		if (skips(t, step) && !t->trial->local)
			continue;
		backward(t, step, 1);
		if (skips(t, step))
			memset(t->grad, 0, sizeof(t->grad));
		cluster_must(exchange_gradient(t, step, 0, &err), &err);
		if (skips(t, step))
			memset(t->grad, 0, sizeof(t->grad));
		assert(update(t, step, 1));
	}
}

static void compare_body(int rank, struct net *net, void *arg)
{
	const struct trial *trial = arg;
	struct trainer scaled, plain;

	trainer_open(&scaled, trial, net);
	train_scaled(&scaled);
	trainer_close(&scaled);
	trainer_open(&plain, trial, net);
	train_plain(&plain);
	trainer_close(&plain);
	for (size_t i = 0; i < COUNT; i++) {
		if (scaled.weight[i] == plain.weight[i])
			continue;
		fprintf(stderr, "%s, %s, rank %d: weight %zu is %g instead of %g\n",
			trial->strategy.entry->name, trial->scheme.entry->name, rank, i,
			(double)scaled.weight[i], (double)plain.weight[i]);
		abort();
	}
}

static void run(struct trial trial, const char *transport, cluster_body *body)
{
	cluster_go(&(struct cluster){ .spec = transport, .world = WORLD, .slots = trial.slots },
		   body, &trial);
	part_release(&trial.strategy);
	part_release(&trial.scheme);
}

static struct trial trial_of(const char *strategy, const char *key, const char *value,
			     const char *scheme)
{
	return (struct trial){
		.strategy = part_with(registry_find(&sync_strategies, strategy),
				      (const char *[]){ key, value, NULL }),
		.scheme = part_seeded(&compressors, scheme),
		.params = { .momentum = 0.9 },
	};
}

static void every_scheme_skips_an_overflow(void **state)
{
	(void)state;
	for (size_t i = 0; compressors.entries[i]; i++) {
		for (int collective = EXCHANGE_GATHER; collective <= EXCHANGE_SPARSE;
		     collective++) {
			struct trial trial =
				trial_of("bsp", NULL, NULL, compressors.entries[i]->name);

			trial.params.collective = collective;
			run(trial, "inproc", compare_body);
		}
	}
}

static void rules_and_every_kind_of_feedback_skip_an_overflow(void **state)
{
	char first[] = "1.*", bias[] = "*.bias", last[] = "3.*";
	struct compress_rule rules[] = {
		{ .match = first, .scheme = part_default(&compressors, "powersgd") },
		{ .match = bias, .scheme = part_default(&compressors, "none") },
		{ .match = last, .scheme = part_default(&compressors, "dq_sgd") },
	};

	(void)state;
	for (int feedback = FEEDBACK_NONE; feedback <= FEEDBACK_MOMENTUM; feedback++) {
		struct trial mixed = trial_of("bsp", NULL, NULL, "topk");
		struct trial exact = trial_of("bsp", NULL, NULL, "none");

		mixed.rules = (struct compress_rules){ rules, ARRAY_SIZE(rules) };
		mixed.params.feedback = exact.params.feedback = 1 + feedback;
		run(mixed, "tcp", compare_body);
		run(exact, "inproc", compare_body);
	}
	for (size_t i = 0; i < ARRAY_SIZE(rules); i++)
		part_release(&rules[i].scheme);
}

static void other_strategies_that_share_gradients_skip_together(void **state)
{
	struct trial island = trial_of("diloco", "islands", "hosts", "int8");

	(void)state;
	island.slots = WORLD;
	run(island, "inproc", compare_body);
	run(trial_of("robust", "rule", "trimmed_mean", "none"), "inproc", compare_body);
	run(trial_of("robust", "rule", "krum", "none"), "inproc", compare_body);
	run(trial_of("fedchain", "switch", "0", "none"), "inproc", compare_body);
	run(trial_of("fedchain", "switch", "0", "int8"), "inproc", compare_body);
}

static void corrections_of_local_gradients_follow_the_scale(void **state)
{
	static const char *const strategies[] = { "scaffold", "fedprox", "local_sgd" };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(strategies); i++) {
		struct trial trial = trial_of(strategies[i], "period", "3", "int8");

		trial.local = true;
		run(trial, "inproc", compare_body);
	}
}

static void diverge_body(int rank, struct net *net, void *arg)
{
	struct trainer t;
	struct error err;

	(void)rank;
	trainer_open(&t, arg, net);
	backward(&t, 0, NAN);
	assert(exchange_gradient(&t, 0, 1e-39, &err) < 0);
	assert(err.kind == ERROR_DIVERGED && strstr(err.text, "the loss scale reached 1e-39"));
	trainer_close(&t);
}

static void a_vanishing_scale_is_divergence(void **state)
{
	(void)state;
	run(trial_of("bsp", NULL, NULL, "int8"), "inproc", diverge_body);
}

static void persist_body(int rank, struct net *net, void *arg)
{
	enum { FINITE = 3, LAST = FINITE + 200 };
	struct trainer t;
	struct error err;

	trainer_open(&t, arg, net);
	for (size_t step = 0; step <= LAST; step++) {
		backward(&t, step, rank == 1 && step != FINITE ? NAN : 1);
		cluster_must(exchange_gradient(&t, step, 1, &err), &err);
		assert(update(&t, step, 1) == (step == FINITE));
	}
	assert(exchange_gradient(&t, LAST + 1, 1, &err) < 0);
	assert(err.kind == ERROR_DIVERGED && strstr(err.text, "in 200 consecutive steps"));
	trainer_close(&t);
}

static void endless_overflows_without_a_scaler_are_divergence(void **state)
{
	(void)state;
	run(trial_of("bsp", NULL, NULL, "qsgd"), "inproc", persist_body);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_scheme_skips_an_overflow),
		cmocka_unit_test(rules_and_every_kind_of_feedback_skip_an_overflow),
		cmocka_unit_test(other_strategies_that_share_gradients_skip_together),
		cmocka_unit_test(corrections_of_local_gradients_follow_the_scale),
		cmocka_unit_test(a_vanishing_scale_is_divergence),
		cmocka_unit_test(endless_overflows_without_a_scaler_are_divergence),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

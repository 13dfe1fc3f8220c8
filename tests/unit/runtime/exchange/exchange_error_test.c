/* Errors of sums, compared with those of whole messages, which are encoded once. */
#include "tests/support/part.h"
#include "tests/support/unit.h"

#include "runtime/compress/core/compress.h"
#include "runtime/device/rng.h"
#include "runtime/exchange/exchange_internal.h"
#include "tests/support/exchange.h"
#include "tests/support/exchange_sum.h"

enum { BLOCK = 5000, MOST_RANKS = 8 };

/* An error so much larger than another one, or so small, does no harm. */
static const double MOST = 1.4, NOTHING = 0.01;

struct trial {
	const struct part *compressor;
	enum exchange_collective way;
	double error; /* Euclidean, relative to the sum */
};

/* Few are large, as in gradients, and ranks have most of it in common. */
static float gradient(int rank, size_t i)
{
	struct rng all = rng_make(1, RNG_DATA, 0, 0);
	struct rng own = rng_make(1, RNG_DATA, 1 + (uint64_t)rank, 0);

	return (float)(rng_normal(&all, 2 * i) * rng_normal(&all, 2 * i + 1) +
		       rng_normal(&own, 2 * i) * rng_normal(&own, 2 * i + 1) / 2);
}

static float gradients[MOST_RANKS][BLOCK];

static void body(int rank, struct net *net, void *arg)
{
	struct trial *trial = arg;
	struct exchange_env env = { .net = net,
				    .params = { .collective = trial->way,
						.feedback = 1 + FEEDBACK_NONE },
				    .count = BLOCK,
				    .coder = { .compressor = trial->compressor, .seed = 3 } };
	struct exchange *exchange = exchange_new(&env);
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, net_world(net), rank);
	float *x = xmalloc(BLOCK * sizeof(*x));
	double off = 0, all = 0;
	struct error err;

	memcpy(x, gradients[rank], sizeof(gradients[rank]));
	cluster_must(exchange_sum(exchange, &world, 0, 0, x, BLOCK, &err), &err);
	for (size_t i = 0; i < BLOCK && rank == 0; i++) {
		double sum = 0;

		for (int r = 0; r < world.count; r++)
			sum += (double)gradients[r][i];
		off += (x[i] - sum) * (x[i] - sum);
		all += sum * sum;
	}
	if (rank == 0)
		trial->error = sqrt(off / all);
	exchange_free(exchange);
	free(x);
}

static double error_of(const struct part *part, int world, enum exchange_collective way)
{
	struct trial trial = { .compressor = part, .way = way };

	cluster_run("inproc", world, body, &trial);
	return trial.error;
}

static void sums_are_hardly_less_exact_than_those_of_whole_messages(void **state)
{
	static const int worlds[] = { 2, 3, 5, MOST_RANKS };

	(void)state;
	for (int rank = 0; rank < MOST_RANKS; rank++)
		for (size_t i = 0; i < BLOCK; i++)
			gradients[rank][i] = gradient(rank, i);
	for (size_t i = 0; compressors.entries[i]; i++) {
		struct part part = part_seeded(&compressors, compressors.entries[i]->name);

		for (size_t k = 0; k < ARRAY_SIZE(worlds); k++) {
			double whole = error_of(&part, worlds[k], EXCHANGE_GATHER);
			double owners = error_of(&part, worlds[k], EXCHANGE_OWNERS);

			if (owners > MOST * whole + NOTHING)
				fail_msg("%s, %d ranks: sums are off by %g, of whole messages by "
					 "%g",
					 part.entry->name, worlds[k], owners, whole);
		}
		part_release(&part);
	}
}

/* One rank's gradient is far too long, those of the others are left alone. */
static void clip_body(int rank, struct net *net, void *arg)
{
	static const float wanted[] = { 0.6f + 3 * 0.25f, 0.8f };
	float x[2] = { rank ? 0.25f : 300, rank ? 0 : 400 };
	struct part scheme = part_default(&compressors, "dgc");
	struct exchange_env env = { .net = net,
				    .count = 2,
				    .params = { .feedback = 1 + FEEDBACK_MOMENTUM_CORRECTED,
						.momentum = 0.9,
						.clip = 2 },
				    .coder = { .compressor = &scheme } };
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, net_world(net), rank);
	struct exchange *exchange;
	struct error err;

	(void)arg;
	*(double *)scheme.params = 1; /* the share */
	exchange = exchange_new(&env);
	cluster_must(exchange_sum(exchange, &world, 0, 0, x, 2, &err), &err);
	for (size_t i = 0; i < 2; i++)
		assert(fabsf(x[i] - wanted[i]) < 1e-5f);
	exchange_free(exchange);
	part_release(&scheme);
}

static void gradients_are_clipped_before_they_are_kept(void **state)
{
	(void)state;
	cluster_run("inproc", 4, clip_body, NULL);
}

/* Rank 1 aborts instead of contributing. */
static void abort_body(int rank, struct net *net, void *arg)
{
	const struct trial *trial = arg;
	struct exchange_env env = { .net = net,
				    .params = { .collective = trial->way },
				    .count = BLOCK,
				    .coder = { .compressor = trial->compressor, .seed = 3 } };
	struct exchange *exchange = exchange_new(&env);
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, net_world(net), rank);
	float *x = xmalloc(BLOCK * sizeof(*x));
	struct error err;

	for (size_t i = 0; i < BLOCK; i++)
		x[i] = gradient(rank, i);
	if (rank == 1)
		net_abort(net, "the disk is full");
	else
		assert(exchange_sum(exchange, &world, 0, 0, x, BLOCK, &err) < 0);
	exchange_free(exchange);
	free(x);
}

static void a_sum_fails_if_a_rank_aborts(void **state)
{
	(void)state;
	for (size_t i = 0; compressors.entries[i]; i++) {
		struct part part = part_seeded(&compressors, compressors.entries[i]->name);

		cluster_run("inproc", 2, abort_body,
			    &(struct trial){ .compressor = &part, .way = EXCHANGE_GATHER });
		cluster_run("inproc", 2, abort_body,
			    &(struct trial){ .compressor = &part, .way = EXCHANGE_OWNERS });
		part_release(&part);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(sums_are_hardly_less_exact_than_those_of_whole_messages),
		cmocka_unit_test(gradients_are_clipped_before_they_are_kept),
		cmocka_unit_test(a_sum_fails_if_a_rank_aborts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

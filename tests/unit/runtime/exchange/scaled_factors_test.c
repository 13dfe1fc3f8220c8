/* PowerSGD with scaled matrices and rounded factors. */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/base/scoped.h"
#include "runtime/compress/core/rounding.h"
#include "runtime/compress/core/rules.h"
#include "runtime/device/cpu.h"
#include "runtime/device/kernels.h"
#include "runtime/device/low_rank.h"
#include "runtime/exchange/exchange.h"
#include "tests/support/cluster.h"
#include "tests/support/part.h"
#include "tests/support/rank_values.h"

enum { ROWS = 150, COLUMNS = 70, BIAS = ROWS * COLUMNS, MEAN = BIAS + ROWS, THIN = MEAN + 9 };
enum { LAST = THIN + 2 * COLUMNS, BLOCK = LAST + BIAS, RANK = 8 };

static const struct coder_span spans[] = { { "first", 0, BIAS, .rows = ROWS },
					   { "bias", BIAS, ROWS },
					   { "mean", MEAN, THIN - MEAN, .exact = true },
					   { "thin", THIN, LAST - THIN, .rows = 2 },
					   { "last", LAST, BIAS, .rows = COLUMNS } };

struct trial {
	struct part part;
	struct compress_rules rules;
	int collective;
	_Atomic uint64_t digest;
};

static void run_trial(void (*body)(int, struct net *, void *), int collective, const char *last)
{
	static const char *options[] = { "rank", "8", "bits", "3", NULL };
	static char name[] = "last";
	struct compress_rule rule = { .match = name,
				      .scheme = part_default(&compressors, last ? last : "none") };
	struct trial trial = { part_with(registry_find(&compressors, "powersgd"), options),
			       { &rule, last != NULL },
			       collective };

	cluster_run("inproc", 3, body, &trial);
	part_release(&trial.part);
	part_release(&rule.scheme);
}

static struct exchange *open_exchange(const struct trial *trial, struct net *net, size_t threads)
{
	return exchange_new(
		&(struct exchange_env){ .net = net,
					.params = { .collective = trial->collective },
					.count = BLOCK,
					.threads = threads,
					.coder = { &trial->part, &trial->rules, .spans = spans,
						   .span_count = ARRAY_SIZE(spans) } });
}

static void normal(float *x, size_t count, uint64_t which)
{
	struct rng rng = rng_make(5, RNG_DATA, which, 0);

	for (size_t i = 0; i < count; i++)
		x[i] = (float)rng_normal(&rng, i);
}

/* Sums two buckets, in batches of `batch`. */
static void sum(struct exchange *exchange, struct net *net, size_t step, float *x, size_t batch)
{
	static const size_t bounds[] = { BLOCK, THIN, 0 };
	int ranks[CLUSTER_MAX];
	struct group world = group_world(ranks, net_world(net), net_rank(net));
	struct error err;

	for (size_t i = 0; i < 2; i += batch)
		cluster_must(exchange_sum_buckets(exchange, &world, step,
						  &(struct buckets){ x, bounds + i, batch }, &err),
			     &err);
}

/* The first row is an unused embedding. The zero gradients at the start leave no warm start. */
static void delivery_body(int rank, struct net *net, void *arg)
{
	struct trial *trial = arg;
	struct exchange *exchange = open_exchange(trial, net, 1);
	SCOPED_FREE float *x = xcalloc(2 * BLOCK, sizeof(*x));
	float *total = x + BLOCK;

	for (size_t step = 0; step < 100; step++) {
		memset(x, 0, BLOCK * sizeof(*x));
		if (step == 2)
			normal(x + COLUMNS, BLOCK - COLUMNS, (uint64_t)rank);
		sum(exchange, net, step, x, 2);
		assert(cpu_sum_squares(x, COLUMNS) == 0);
		assert(step == 2 || cpu_sum_squares(x + MEAN, THIN - MEAN) == 0);
		cpu_add(total, x, BLOCK);
	}
	must_equal(&trial->digest, digest_floats(total, BLOCK));
	for (uint64_t sender = 0; sender < 3; sender++) {
		normal(x + COLUMNS, BLOCK - COLUMNS, sender);
		cpu_axpy(total, -1, x, BLOCK);
	}
	assert(cpu_sum_squares(total, BLOCK) < 1e-3 * BLOCK);
	exchange_free(exchange);
}

static void feedback_delivers_a_whole_gradient_and_zero_rows_stay_zero(void **state)
{
	(void)state;
	run_trial(delivery_body, EXCHANGE_GATHER, NULL);
	run_trial(delivery_body, EXCHANGE_OWNERS, "int8");
	run_trial(delivery_body, EXCHANGE_SPARSE, "powersgd");
}

static void spike_body(int rank, struct net *net, void *arg)
{
	struct exchange *exchange = open_exchange(arg, net, 1);
	SCOPED_FREE float *x = xcalloc(BLOCK, sizeof(*x));

	for (size_t step = 0; step < 8; step++) {
		bool spikes = step == 3 || step == 6;

		normal(x, BLOCK, 3 * step + (uint64_t)rank);
		cpu_scale(x, spikes && rank == 1 ? 1e4f : 1, BLOCK);
		sum(exchange, net, step, x, 2);
		assert((cpu_sum_squares(x, BIAS) < 10 * BIAS) != spikes);
	}
	exchange_free(exchange);
}

static void a_spike_ends_with_its_step(void **state)
{
	(void)state;
	run_trial(spike_body, EXCHANGE_OWNERS, NULL);
}

static struct exchange *resume(struct exchange *exchange, void *trial, struct net *net,
			       bool has_state)
{
	struct exchange *resumed = open_exchange(trial, net, 2);
	struct state_array from[STATE_ARRAYS], to[STATE_ARRAYS];
	size_t count = exchange_state(exchange, from);

	assert(exchange_state(resumed, to) == count);
	for (size_t i = 0; i < count && has_state; i++)
		memcpy(to[i].x, from[i].x, from[i].count * sizeof(float));
	return resumed;
}

static void resume_body(int rank, struct net *net, void *arg)
{
	struct trial *trial = arg;
	struct exchange *exchange = open_exchange(trial, net, 1), *resumed = NULL;
	SCOPED_FREE float *x = xcalloc(2 * BLOCK, sizeof(*x));

	for (size_t step = 0; step < 3; step++) {
		resumed = resume(exchange, trial, net, true);
		normal(x, BLOCK, 3 * step + (uint64_t)rank);
		normal(x + BLOCK, BLOCK, 3 * step + (uint64_t)rank);
		sum(resumed, net, step, x + BLOCK, 1);
		sum(exchange, net, step, x, 2);
		assert(memcmp(x, x + BLOCK, BLOCK * sizeof(*x)) == 0);
		exchange_free(resumed);
	}
	assert(exchange_report(exchange).coordinates == 3 * BLOCK);
	assert(8 * exchange_report(exchange).bytes < 3 * BLOCK);
	resumed = resume(exchange, trial, net, rank > 0);
	sum(resumed, net, 3, x, 2);
	must_equal(&trial->digest, digest_floats(x, BLOCK));
	exchange_free(resumed);
	exchange_free(exchange);
}

static void a_resume_gives_the_same_bits_and_ranks_agree_if_one_has_no_state(void **state)
{
	(void)state;
	run_trial(resume_body, EXCHANGE_OWNERS, NULL);
}

/* The product of a factor with itself has the largest sums, on its diagonal. */
static void all_instruction_sets_give_the_same_factors_and_their_exact_product(void **state)
{
	static float p[RANK * ROWS], x[ROWS * ROWS];
	_Atomic uint64_t digest = 0;

	(void)state;
	for (const struct kernels *const *set = kernels_all(); *set; set++) {
		kernels_choose(*set);
		normal(p, ARRAY_SIZE(p), 1);
		low_rank_orthonormalise(p, RANK, ROWS);
		must_equal(&digest, digest_extend((uint64_t)(1e9 * (*set)->sum_magnitudes(p, ROWS)),
						  p, ARRAY_SIZE(p)));
		for (size_t i = 0; i < ARRAY_SIZE(p); i++)
			p[i] = ldexpf(p[i], (int)(i % ROWS) - 110 - (int)(i / ROWS));
		low_rank_shorten(p, RANK, ROWS);
		cpu_gemm(&(struct cpu_gemm){
			.ta = true, .m = ROWS, .n = ROWS, .k = RANK, .a = p, .b = p, .c = x });
		for (size_t i = 0; i < ARRAY_SIZE(x); i++) {
			double exact = 0;

			for (size_t k = 0; k < RANK; k++)
				exact += (double)p[k * ROWS + i / ROWS] * p[k * ROWS + i % ROWS];
			assert_true(x[i] == exact && (exact == 0 || isnormal(x[i])));
		}
		for (size_t i = 0; i < ARRAY_SIZE(p); i++)
			assert_true(fmod(256 * frexp(p[i], &(int){ 0 }), 1) == 0);
	}
	kernels_choose(NULL);
}

static void rounding_takes_its_bits_and_refuses_a_truncated_payload(void **state)
{
	static float x[BLOCK];
	SCOPED_FREE unsigned char *bytes = xmalloc(compress_rounding.bound(NULL, BLOCK));
	struct error err;

	(void)state;
	for (size_t bits = 2; bits <= 8; bits++) {
		size_t length;

		normal(x, BLOCK, bits);
		length = compress_rounding.encode(&bits, &(struct compress_input){ x, BLOCK },
						  bytes);
		assert_true(8.0 * (double)length / BLOCK < (double)bits + 0.35);
		assert_int_equal(
			compress_rounding.decode_add(&bits, bytes, length, -1, x, BLOCK, &err), 0);
		assert_true(cpu_sum_squares(x, BLOCK) / BLOCK <
			    ldexp(bits < 8 ? 1.7 : 4, -2 * (int)bits));
		for (size_t cut = 1; cut <= length; cut *= 3)
			assert_int_equal(compress_rounding.decode_add(&bits, bytes, length - cut, 1,
								      x, BLOCK, &err),
					 -1);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(feedback_delivers_a_whole_gradient_and_zero_rows_stay_zero),
		cmocka_unit_test(a_spike_ends_with_its_step),
		cmocka_unit_test(a_resume_gives_the_same_bits_and_ranks_agree_if_one_has_no_state),
		cmocka_unit_test(
			all_instruction_sets_give_the_same_factors_and_their_exact_product),
		cmocka_unit_test(rounding_takes_its_bits_and_refuses_a_truncated_payload),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

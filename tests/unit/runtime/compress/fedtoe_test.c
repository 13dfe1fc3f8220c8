/* Messages and sums of ranks with different bit widths. */
#include "tests/support/unit.h"

#include <math.h>
#include <string.h>

#include "runtime/exchange/exchange.h"
#include "tests/support/cluster.h"
#include "tests/support/exchange_sum.h"
#include "tests/support/part.h"

enum { WORLD = 3, COUNT = 240, STEPS = 400, PREFIX = 4 };

static const int widths[WORLD] = { 2, 5, 8 };

static struct part mixed(void)
{
	const struct entry *entry = registry_find(&compressors, "fedtoe");
	struct part part = { .entry = entry, .params = xcalloc(1, entry->params_size) };
	struct settings given = { 0 }, resolved = { 0 };
	struct problems problems = { 0 };
	struct setting *list =
		settings_add(&given, "rank_bits", SETTING_LIST, (struct location){ 0 });

	for (int rank = 0; rank < WORLD; rank++)
		setting_add_value(list, &"012345678"[widths[rank]], 1);
	opt_read(entry->options, &given, "", part.params, &resolved, &problems);
	assert_int_equal(problems.count, 0);
	settings_release(&given);
	settings_release(&resolved);
	return part;
}

static struct coder *coder_of(const struct part *part, int rank)
{
	return coder_new(&(struct coder_env){
		.compressor = part, .rank = rank, .count = COUNT, .network = { .world = WORLD } });
}

static void any_rank_decodes_any_width_and_refuses_malformed_messages(void **state)
{
	struct part part = mixed();
	struct coder *receiver = coder_of(&part, 0);
	unsigned char message[2 * COUNT];
	float x[COUNT];
	struct error err;

	(void)state;
	fill(x, COUNT, 1, 0);
	assert_true(coder_is_uneven(receiver));
	for (int rank = 0; rank < WORLD; rank++) {
		struct coder *sender = coder_of(&part, rank);
		float y[COUNT] = { 0 }, largest = 0;
		size_t length;

		coder_begin(sender, 0, 1, 0, x, COUNT);
		length = coder_encode(sender, 0, x, COUNT, message, &err);
		assert_int_equal(length, PREFIX + 1 + sizeof(float) + COUNT * widths[rank] / 8);
		assert_int_equal(coder_bound(sender, 0, COUNT), coder_bound(receiver, 0, COUNT));
		assert_int_equal(coder_decode(receiver, message, length, 1, 0, y, COUNT, &err), 0);
		for (size_t i = 0; i < COUNT; i++)
			largest = fmaxf(largest, fabsf(x[i]));
		for (size_t i = 0; i < COUNT; i++)
			assert_true(fabsf(y[i] - x[i]) <=
				    1.001f * largest / (float)((1 << (widths[rank] - 1)) - 1));
		assert_int_equal(coder_decode(receiver, message, length - 1, 1, 0, y, COUNT, &err),
				 -1);
		for (int width = 0; width < 256; width++) {
			message[PREFIX] = (unsigned char)width;
			assert_int_equal(
				coder_decode(receiver, message, length, 1, 0, y, COUNT, &err),
				width == widths[rank] ? 0 : -1);
		}
		coder_free(sender);
	}
	coder_free(receiver);
	part_release(&part);
}

struct trial {
	struct part part;
	enum exchange_collective collective;
	float last[WORLD][COUNT];
};

static float value_of(int rank, size_t i)
{
	return sinf((float)(i * (size_t)(rank + 1)) + 0.5f);
}

/* Without bias, the mean of the errors of n steps has 1/n of their mean square. */
static void sum_body(int rank, struct net *net, void *arg)
{
	struct trial *trial = arg;
	struct exchange *exchange = exchange_new(&(struct exchange_env){
		.net = net,
		.params = { .collective = trial->collective },
		.count = COUNT,
		.coder = {
			.compressor = &trial->part, .seed = 3, .network = { .world = WORLD } } });
	int ranks[WORLD];
	struct group group = group_world(ranks, WORLD, rank);
	double sums[COUNT] = { 0 }, squares = 0, of_sums = 0;
	float *x = trial->last[rank];
	struct error err;

	for (size_t step = 0; step < STEPS; step++) {
		for (size_t i = 0; i < COUNT; i++)
			x[i] = value_of(rank, i);
		cluster_must(exchange_sum(exchange, &group, step, 0, x, COUNT, &err), &err);
		for (size_t i = 0; i < COUNT; i++) {
			double error = x[i] - (value_of(0, i) + value_of(1, i) + value_of(2, i));

			sums[i] += error;
			squares += error * error;
		}
	}
	for (size_t i = 0; i < COUNT; i++)
		of_sums += sums[i] * sums[i];
	assert(squares > 0 && of_sums < 1.5 * squares);
	assert(exchange_report(exchange).level == widths[rank]);
	exchange_free(exchange);
}

static void sums_of_mixed_widths_are_unbiased_and_equal_on_all_ranks(void **state)
{
	const enum exchange_collective collectives[] = { EXCHANGE_GATHER, EXCHANGE_OWNERS };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(collectives); i++) {
		struct trial trial = { .part = mixed(), .collective = collectives[i] };

		cluster_run("inproc", WORLD, sum_body, &trial);
		for (int rank = 1; rank < WORLD; rank++)
			assert_memory_equal(trial.last[rank], trial.last[0], sizeof(trial.last[0]));
		part_release(&trial.part);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(any_rank_decodes_any_width_and_refuses_malformed_messages),
		cmocka_unit_test(sums_of_mixed_widths_are_unbiased_and_equal_on_all_ranks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

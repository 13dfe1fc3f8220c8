/* Predicts the time of sums of index-value pairs (runtime/coll/coll_sparse.h): by recursive
 * doubling, or by owners of slices. A sum has more coordinates than its summands. */
#include "lib/plan/cost_stage.h"

#include <math.h>
#include <stdbool.h>
#include <stdint.h>

#include "lib/base/memory.h"
#include "lib/plan/cost_work.h"

/* Expected fraction of the coordinates in a sum of n vectors, at independent places. */
static double cost_sparse_fill(const struct cost_codec *codec, int n)
{
	return 1 - pow(1 - fmin(codec->chosen, 1), n);
}

/* Message size for a sum of n vectors with `bytes` of float32. */
static double packed(const struct cost_codec *codec, int n, double bytes)
{
	return bytes * fmin(cost_sparse_fill(codec, n) / codec->chosen * codec->ratio, 1);
}

static double cost_sparse_pairs(const struct cost_codec *codec, int n, double bytes)
{
	return cost_sparse_fill(codec, n) * bytes / sizeof(float);
}

/* Codec time of the rank with the most pairs. */
static double doubling_work(const struct cost_codec *codec, int n, double bytes)
{
	int power = cost_doubling_members(n);
	double work = 0;

	for (int bit = 1; bit < power; bit *= 2)
		work += cost_sparse_pairs(codec, bit, bytes) * (COST_PACK_S + 2 * COST_MERGE_S);
	if (power < n)
		work += cost_sparse_pairs(codec, 1, bytes) * (COST_PACK_S + 2 * COST_MERGE_S) +
			cost_sparse_pairs(codec, n, bytes) * COST_PACK_S;
	return work;
}

static double split_work(const struct cost_codec *codec, int n, double bytes)
{
	return cost_sparse_pairs(codec, 1, bytes) * (COST_PACK_S + ceil(log2(n)) * COST_MERGE_S) +
	       cost_sparse_pairs(codec, n, bytes) * COST_PACK_S;
}

/* Round of recursive doubling: ranks exchange partial sums with the partner `bit` places away. Bit
 * 0: the message between a rank beyond the largest power of two and its partner, in either
 * direction. */
static void run_exchange(struct cost_total *total, const struct partition *groups, int bit,
			 double bytes)
{
	const int *ranks = groups->ranks;

	PARTITION_GROUPS (groups, g, ranks) {
		int size = groups->sizes[g], power = cost_doubling_members(size);

		for (int i = 0; i < power && bit > 0 && bit < power; i++)
			cost_add_message(total, g % total->groups, ranks[i], ranks[i ^ bit], bytes);
		for (int i = power; i < size && bit == 0; i++)
			cost_add_message(total, g % total->groups, ranks[i], ranks[i - power],
					 bytes);
	}
	cost_run_stage(total);
}

static double run_doubling(struct cost_total *total, const struct cost_env *env,
			   const struct partition *groups, int n)
{
	const struct cost_codec *codec = &env->codec;
	int power = cost_doubling_members(n);
	double sent = 0;

	run_exchange(total, groups, 0, packed(codec, 1, env->bytes));
	for (int bit = 1; bit < power; bit *= 2) {
		double bytes = packed(codec, bit, env->bytes);

		run_exchange(total, groups, bit, bytes);
		sent += bytes;
	}
	if (power == n)
		return sent;
	run_exchange(total, groups, 0, packed(codec, n, env->bytes));
	return sent + packed(codec, n, env->bytes);
}

static double run_split(struct cost_total *total, const struct cost_env *env,
			const struct partition *groups, int n)
{
	double first = packed(&env->codec, 1, env->bytes) / n;
	double sums = packed(&env->codec, n, env->bytes) / n;

	cost_run_pairs(total, groups, first);
	cost_run_pairs(total, groups, sums);
	return (n - 1) * (first + sums);
}

size_t cost_coordinates(double bytes)
{
	return (size_t)fmin(ceil(bytes / sizeof(float)), UINT32_MAX);
}

struct cost cost_run_sparse(struct cost_total *total, const struct cost_env *env,
			    const struct partition *groups)
{
	const struct cost_codec *codec = &env->codec;
	double bytes = env->bytes;
	struct coll_cost known = cost_of_ranks(&env->measured);
	size_t space = cost_coordinates(bytes);
	int n = cost_largest_group(groups);
	bool split =
		coll_sparse_cost(&known, n, COLL_SPARSE_AUTO, space, codec->chosen * (double)space)
			.algorithm == COLL_SPARSE_SPLIT_ALLGATHER;
	struct cost cost = { 0 };

	cost.bytes_sent =
		split ? run_split(total, env, groups, n) : run_doubling(total, env, groups, n);
	cost.codec_s = bytes * (codec->encode_s + (1 + codec->feedback) * codec->decode_s) +
		       (split ? split_work(codec, n, bytes) : doubling_work(codec, n, bytes));
	return cost;
}

/* Predicts the time of sums of compressed vectors: transfer time plus codec time. Segments are
 * encoded while others are sent, but that overlap needs a free core, and is ignored. */
#include "lib/plan/cost.h"

#include <math.h>
#include <stdbool.h>
#include <stdint.h>

#include "lib/plan/cost_stage.h"
#include "lib/plan/cost_work.h"

/* Largest segment in bytes of float32: vectors are encoded and sent in segments. */
static const double SEGMENT = 256 << 10;

/* Predicts the time of sums of index-value pairs (runtime/coll/coll_sparse.h): by recursive
 * doubling, or by owners of slices. A sum has more coordinates than its summands. */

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

/* Returns the coordinates in `bytes` of float32, up to the most that one exchange can have. */
static size_t coordinates(double bytes)
{
	return (size_t)fmin(ceil(bytes / sizeof(float)), UINT32_MAX);
}

/* Runs the stages of the sparse sum that the ranks choose. Returns bytes_sent and codec_s. */
static struct cost run_sparse(struct cost_total *total, const struct cost_env *env,
			      const struct partition *groups)
{
	const struct cost_codec *codec = &env->codec;
	double bytes = env->bytes;
	struct coll_cost known = cost_of_ranks(&env->measured);
	size_t space = coordinates(bytes);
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

/* Codec time of an allgather: a rank encodes its vector, and decodes those of all members. */
static double gather_codec_s(const struct cost_codec *codec, int n, double bytes)
{
	return bytes * (codec->encode_s + (n + codec->feedback) * codec->decode_s);
}

/* Codec time of sums by owners: a rank encodes the slices of the others and the sum of its own, and
 * decodes n - 1 messages for its slice, then all sums. */
static double owners_codec_s(const struct cost_codec *codec, int n, double bytes)
{
	double decoded = 2 - 1.0 / n + codec->feedback;

	return bytes * (codec->encode_s + decoded * codec->decode_s);
}

static double sum_ratio(const struct cost_codec *codec)
{
	return codec->sum_ratio > 0 ? codec->sum_ratio : codec->ratio;
}

/* Size of one exchange: a bucket, or the whole vector. */
static double bucket_of(const struct cost_env *env)
{
	double bucket = env->codec.bucket_bytes;

	return bucket > 0 ? fmin(env->bytes, bucket) : env->bytes;
}

/* Returns the method that n ranks choose for one bucket. */
static enum cost_method cost_bytes_choose(const struct cost_env *env, int n)
{
	static const enum cost_method methods[] = { [COLL_METHOD_GATHER] = COST_GATHER,
						    [COLL_METHOD_OWNERS] = COST_OWNERS,
						    [COLL_METHOD_SPARSE] = COST_SPARSE };
	const struct cost_codec *codec = &env->codec;
	size_t count = coordinates(bucket_of(env));
	double bytes = (double)count * sizeof(float);
	struct coll_payload payload = {
		.bytes = bytes * codec->ratio,
		.sum_bytes = bytes * sum_ratio(codec),
		.count = count,
		.chosen = codec->chosen > 0 ? (size_t)ceil(codec->chosen * (double)count) : count,
		.loses_sums = codec->chosen > 0 && !codec->feedback,
	};

	return codec->way != COST_CHOSEN ? codec->way : methods[coll_cost_method(&payload, n)];
}

/* Slices go to their owners, then the encoded sums to all: directly, or around a ring. */
static void run_owners(struct cost_total *total, const struct cost_env *env,
		       const struct partition *groups, int n)
{
	const struct cost_codec *codec = &env->codec;
	double slice = env->bytes / n, segment = fmin(bucket_of(env) / n, SEGMENT);
	struct cost_phases phases = { slice * codec->ratio, slice * sum_ratio(codec),
				      segment * codec->ratio };

	if (cost_choose(&env->measured, n, n * segment * sum_ratio(codec)) != COLL_RING) {
		cost_run_phases(total, groups, phases);
		return;
	}
	cost_run_pairs(total, groups, phases.first);
	cost_add_gathers(total, groups, phases.second);
	cost_run_stage(total);
}

/* Runs the stages of a way in all groups; returns bytes_sent and codec_s of a rank. Between the
 * groups of a hierarchical sum, no rank `forwards` whole messages around a ring. */
static struct cost cost_bytes_run(struct cost_total *total, const struct cost_env *env,
				  const struct partition *groups, enum cost_method way,
				  bool forwards)
{
	int n = cost_largest_group(groups);
	double payload = env->bytes * env->codec.ratio;
	double message = fmin(bucket_of(env), SEGMENT) * env->codec.ratio;

	if (n == 1)
		return (struct cost){ 0 };
	if (way == COST_CHOSEN)
		way = cost_bytes_choose(env, n);
	if (way == COST_SPARSE)
		return run_sparse(total, env, groups);
	if (way == COST_OWNERS) {
		run_owners(total, env, groups, n);
		return (struct cost){ .bytes_sent = (n - 1) / (double)n *
						    (payload + env->bytes * sum_ratio(&env->codec)),
				      .codec_s = owners_codec_s(&env->codec, n, env->bytes) };
	}
	if (forwards && n > 2 && cost_choose(&env->measured, n, n * message) == COLL_RING) {
		cost_add_gathers(total, groups, payload);
		cost_run_stage(total);
	} else {
		cost_run_pairs(total, groups, payload);
	}
	return (struct cost){ .bytes_sent = (n - 1) * payload,
			      .codec_s = gather_codec_s(&env->codec, n, env->bytes) };
}

size_t cost_factors_rank(size_t rank, size_t rows, size_t columns)
{
	return rank * (rows + columns) < rows * columns ? rank : 0;
}

void cost_factors_add(struct cost_factors *factors, size_t rank, size_t rows, size_t count)
{
	size_t columns = rows ? count / rows : 0;

	factors->count += (double)count;
	if (cost_factors_rank(rank, rows, columns) == 0) {
		factors->left += (double)count;
		return;
	}
	factors->left += (double)(rank * rows);
	factors->right += (double)(rank * columns);
	factors->product_flops += 8 * (double)(rank * count);
	factors->basis_flops += 2 * (double)(rank * rank * (rows + columns));
}

/* The host orthonormalises, at a quarter of the speed of products. A GPU's speed is assumed. */
double cost_factors_seconds(const struct cost_factors *factors, double flops_per_s, bool on_gpu)
{
	static const double PASSES_S = 2.5e-9, GPU_PASSES_S = 0.1e-9, GPU_FLOPS_PER_S = 10e12;
	double seconds = factors->product_flops / (on_gpu ? GPU_FLOPS_PER_S : flops_per_s) +
			 4 * factors->basis_flops / flops_per_s;

	return seconds / factors->count + (on_gpu ? GPU_PASSES_S : PASSES_S);
}

typedef struct cost cost_allreduce(const struct cost_env *env, const struct partition *partition);

/* Low-rank factors are added in transit, by two allreduces of float32. */
static struct cost cost_factors(const struct cost_env *env, const struct partition *partition,
				cost_allreduce *allreduce)
{
	struct cost_env of_left = *env, of_right = *env;
	struct cost cost, right;

	of_left.bytes *= env->codec.ratio;
	of_right.bytes *= env->codec.sum_ratio;
	cost = allreduce(&of_left, partition);
	right = of_right.bytes > 0 ? allreduce(&of_right, partition) : (struct cost){ 0 };
	cost.seconds += right.seconds;
	cost.latency_s += right.latency_s;
	cost.bytes_sent += right.bytes_sent;
	cost.codec_s = env->bytes * (env->codec.encode_s + env->codec.decode_s);
	return cost;
}

struct cost cost_opaque(const struct cost_env *env, const struct partition *partition,
			enum cost_method way)
{
	struct cost_total total;
	struct cost own, cost;

	if (env->codec.way == COST_FACTORS)
		return cost_factors(env, partition, cost_auto);
	total = cost_total_new(env, partition->groups, env->world);
	own = cost_bytes_run(&total, env, partition, way, true);
	cost = cost_total_end(&total, own.bytes_sent);
	cost.codec_s = own.codec_s;
	return cost;
}

/* The sender decodes its own message to measure the error, with or without feedback. */
struct cost cost_differences(const struct cost_env *env, const struct partition *partition)
{
	struct cost_env looking_back = *env;

	looking_back.codec.feedback = true;
	return cost_opaque(&looking_back, partition, COST_GATHER);
}

struct cost cost_across(const struct cost_env *env, const struct partition *partition)
{
	int size = cost_largest_group(partition);
	struct partition rings;
	struct cost_total total;
	struct cost_env of_slice = *env;
	struct cost cost, own;

	if (env->codec.way == COST_FACTORS)
		return cost_factors(env, partition, cost_hierarchical);
	rings = cost_across_groups(partition);
	total = cost_total_new(env, 1, size * partition->groups);
	of_slice.bytes /= size;
	of_slice.codec.bucket_bytes /= size;
	cost_add_rings(&total, partition, 1, env->bytes);
	cost_run_stage(&total);
	own = cost_bytes_run(&total, &of_slice, &rings, COST_CHOSEN, false);
	cost_add_rings(&total, partition, 1, env->bytes);
	cost_run_stage(&total);
	partition_release(&rings);
	cost = cost_total_end(&total, 2 * (size - 1) * of_slice.bytes + own.bytes_sent);
	for (int g = 0; g < partition->groups; g++) /* ranks of small groups have several slices */
		cost.codec_s =
			fmax(cost.codec_s, own.codec_s * ceil((double)size / partition->sizes[g]));
	return cost;
}

/* Predicts the time of allreduce algorithms on links that all groups share. */
#include "lib/plan/cost.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/plan/cost_stage.h"
#include "lib/plan/cost_work.h"
#include "lib/plan/spanning_tree.h"

/* An allgather of whole vectors in rounds of doubling distance, as in coll_flat. */
static void run_doubling_gather(struct cost_total *total, const struct partition *groups,
				double bytes)
{
	for (int distance = 1; distance < cost_largest_group(groups); distance *= 2) {
		const int *ranks = groups->ranks;

		PARTITION_GROUPS (groups, g, ranks) {
			int size = groups->sizes[g];

			for (int i = 0; i < size && distance < size; i++)
				cost_add_message(total, g % total->groups,
						 ranks[(i + distance) % size], ranks[i],
						 fmin(distance, size - distance) * bytes);
		}
		cost_run_stage(total);
	}
}

/* Runs an allreduce of `bytes` in each group. Returns the bytes that a rank sends. */
static double run_allreduce(struct cost_total *total, const struct partition *groups,
			    enum coll_algorithm algorithm, double bytes)
{
	int size = cost_largest_group(groups);
	struct coll_cost known = cost_of_ranks(&total->env->measured);
	double slice = bytes / size, segment = (double)coll_cost_segment(&known);

	switch (algorithm) {
	case COLL_FLAT:
		if (known.alpha_s > 0 && coll_cost_doubles(&known, size))
			run_doubling_gather(total, groups, bytes);
		else
			cost_run_pairs(total, groups, bytes);
		return (size - 1) * bytes;
	case COLL_DIRECT:
		cost_run_phases(total, groups, (struct cost_phases){ slice, slice, segment });
		break;
	default: /* COLL_RING */
		cost_add_rings(total, groups, 2, bytes);
		cost_run_stage(total);
		break;
	}
	return 2 * (size - 1) * slice;
}

static struct cost cost_of(const struct cost_env *env, const struct partition *partition,
			   enum coll_algorithm algorithm)
{
	struct cost_total total = cost_total_new(env, partition->groups, env->world);
	double sent = run_allreduce(&total, partition, algorithm, env->bytes);

	return cost_total_end(&total, sent);
}

struct cost cost_ring(const struct cost_env *env, const struct partition *partition)
{
	return cost_of(env, partition, COLL_RING);
}

struct cost cost_direct(const struct cost_env *env, const struct partition *partition)
{
	return cost_of(env, partition, COLL_DIRECT);
}

struct cost cost_flat(const struct cost_env *env, const struct partition *partition)
{
	return cost_of(env, partition, COLL_FLAT);
}

struct cost cost_auto(const struct cost_env *env, const struct partition *partition)
{
	return cost_of(env, partition,
		       cost_choose(&env->measured, cost_largest_group(partition), env->bytes));
}

void cost_ring_bytes(const struct cost_env *env, const struct partition *partition, double *seconds)
{
	struct cost_env brief = *env;
	struct cost_total total;

	brief.brief = true;
	total = cost_total_new(&brief, partition->groups, env->world);
	cost_add_rings(&total, partition, 2, env->bytes);
	cost_run_stage(&total);
	memcpy(seconds, total.seconds, (size_t)partition->groups * sizeof(*seconds));
	cost_total_end(&total, 0);
}

/* Adds the messages of a round in one group. */
typedef void add_round(struct cost_total *total, int group, const int *ranks, int size,
		       int distance);

static void run_round(struct cost_total *total, const struct partition *partition, add_round *add,
		      int distance)
{
	const int *ranks = partition->ranks;

	PARTITION_GROUPS (partition, g, ranks)
		add(total, g, ranks, partition->sizes[g], distance);
	cost_run_stage(total);
}

/* Ranks beyond the largest power of two send their vector to a partner, or get the sum `back`. */
static void fold(struct cost_total *total, int group, const int *ranks, int size, int back)
{
	int power = cost_doubling_members(size);

	for (int i = power; i < size; i++)
		cost_add_message(total, group, ranks[back ? i - power : i],
				 ranks[back ? i : i - power], total->env->bytes);
}

static void exchange(struct cost_total *total, int group, const int *ranks, int size, int distance)
{
	int power = cost_doubling_members(size);

	for (int i = 0; i < power && distance < power; i++)
		cost_add_message(total, group, ranks[i], ranks[i ^ distance],
				 total->env->bytes * distance / power);
}

struct cost cost_halving_doubling(const struct cost_env *env, const struct partition *partition)
{
	struct cost_total total = cost_total_new(env, partition->groups, env->world);
	int size = cost_largest_group(partition), power = cost_doubling_members(size);
	double folded = size > power ? env->bytes : 0;

	run_round(&total, partition, fold, false);
	for (int distance = power / 2; distance > 0; distance /= 2)
		run_round(&total, partition, exchange, distance);
	for (int distance = 1; distance < power; distance *= 2)
		run_round(&total, partition, exchange, distance);
	run_round(&total, partition, fold, true);
	return cost_total_end(&total, 2.0 * (power - 1) / power * env->bytes + folded);
}

/* Reduce along a binomial tree: places whose lowest set bit is `bit` send to the place without
 * it. */
static void cost_gather(struct cost_total *total, int group, const int *ranks, int size, int bit)
{
	for (int i = bit; i < size; i += 2 * bit)
		cost_add_message(total, group, ranks[i], ranks[i - bit], total->env->bytes);
}

/* Broadcast: ranks at `depth` in the tree send the sum to all their children at once. */
static void cost_scatter(struct cost_total *total, int group, const int *ranks, int size, int depth)
{
	for (int i = 1; i < size; i++)
		if (__builtin_popcount(i) == depth + 1)
			cost_add_message(total, group, ranks[i & (i - 1)], ranks[i],
					 total->env->bytes);
}

struct cost cost_tree(const struct cost_env *env, const struct partition *partition)
{
	struct cost_total total = cost_total_new(env, partition->groups, env->world);
	int size = cost_largest_group(partition), children = 0;

	for (int bit = 1; bit < size; bit *= 2, children++)
		run_round(&total, partition, cost_gather, bit);
	for (int depth = 0; (2 << depth) - 1 < size; depth++)
		run_round(&total, partition, cost_scatter, depth);
	return cost_total_end(&total, children * env->bytes); /* sent by the root */
}

struct cost cost_hierarchical(const struct cost_env *env, const struct partition *partition)
{
	int size = cost_largest_group(partition), groups = partition->groups;
	struct partition rings = cost_across_groups(partition);
	struct cost_total total = cost_total_new(env, 1, size * groups);
	double slice = env->bytes / size, across;

	cost_add_rings(&total, partition, 1, env->bytes);
	cost_run_stage(&total);
	across = run_allreduce(&total, &rings, cost_choose(&env->measured, groups, slice), slice);
	cost_add_rings(&total, partition, 1, env->bytes);
	cost_run_stage(&total);
	partition_release(&rings);
	return cost_total_end(&total, 2 * (size - 1) * slice + across);
}

/* On fast links, the work of the rank with the most edges limits the many small messages. */
struct cost cost_spanning_tree(const struct cost_env *env, const int *parents)
{
	struct cost_total total = cost_total_new(env, 1, 2 * env->world);
	double segment = (double)coll_cost_tree_segment((size_t)env->bytes), sent = 0;

	for (int rank = 0; rank < env->world; rank++)
		sent = fmax(sent, spanning_tree_degree(parents, env->world, rank) * env->bytes);
	cost_add_trees(&total, parents, 2, segment);
	total.in_stage->least = sent * (COST_ROUND_S / fmax(segment, 1) + COST_ADD_S);
	cost_run_stage(&total);
	return cost_total_end(&total, sent);
}

struct cost cost_broadcast(const struct cost_env *env, const struct partition *partition)
{
	struct cost_total total = cost_total_new(env, 1, env->world);
	struct coll_cost known = cost_of_ranks(&env->measured);
	SCOPED_FREE int *parents = xcalloc((size_t)env->world, sizeof(*parents));
	size_t segment = coll_cost_segment(&known);
	const int *ranks = partition->ranks;
	double sent = 0;

	PARTITION_GROUPS (partition, g, ranks) {
		int fanout =
			coll_cost_fanout(&known, partition->sizes[g], (size_t)env->bytes, segment);

		parents[ranks[0]] = ranks[0];
		for (int i = 1; i < partition->sizes[g]; i++) {
			parents[ranks[i]] = ranks[(i - 1) / fanout];
			sent = fmax(sent, fanout * env->bytes);
		}
	}
	cost_add_trees(&total, parents, 1, fmin((double)segment, env->bytes));
	cost_run_stage(&total);
	return cost_total_end(&total, sent);
}

/* Predicts the choices that ranks make when they run, by the rules of coll_rules.h. */

/* Seconds for each byte that a rank sends. */
static double seconds_per_byte(struct cost cost)
{
	return (cost.seconds - cost.latency_s) / cost.bytes_sent;
}

struct cost_measured cost_measure(const struct cost_env *env, const struct partition *groups)
{
	struct cost_measured measured = { 0 };
	struct cost_env brief = *env;
	const int *ranks = groups->ranks;
	int n = cost_largest_group(groups);
	double longest_s;

	brief.brief = true;
	brief.bytes = COST_WINDOW_MAX;
	if (n == 1)
		return measured;
	PARTITION_GROUPS (groups, g, ranks)
		for (int i = 0, size = groups->sizes[g]; i < size; i++)
			measured.alpha_s =
				fmax(measured.alpha_s,
				     cost_message(env, ranks[i], ranks[(i + 1) % size], 0));
	measured.ring_beta_s = seconds_per_byte(cost_ring(&brief, groups));
	brief.measured = (struct cost_measured){ 0 }; /* all ranks send to all others at once */
	measured.beta_s = seconds_per_byte(cost_flat(&brief, groups));
	brief.bytes = 0;
	longest_s = cost_flat(&brief, groups).seconds - (n - 2) * COST_MESSAGE_S;
	if (longest_s >= COST_KNOWN_S)
		measured.alpha_s = longest_s;
	else
		measured.beta_s = fmax(measured.beta_s, measured.ring_beta_s);
	return measured;
}

enum coll_algorithm cost_choose(const struct cost_measured *measured, int n, double bytes)
{
	struct coll_cost cost = cost_of_ranks(measured);

	return n == 1 ? COLL_RING : coll_cost_best(&cost, n, (size_t)bytes);
}

int cost_batches(const struct cost_env *env, bool compressed, int buckets, double bucket_bytes)
{
	struct coll_cost cost = cost_of_ranks(&env->measured);
	double float_s = sizeof(float) * cost.beta_s;
	size_t wanted;

	if (buckets <= 1 || env->world == 1)
		return 1;
	if (compressed)
		float_s = COST_CODING_S + env->codec.ratio * float_s;
	wanted = coll_cost_batches(&cost, float_s, env->bytes / sizeof(float),
				   bucket_bytes / sizeof(float));
	return wanted ? (int)ceil(buckets / ceil(buckets / (double)wanted)) : buckets;
}

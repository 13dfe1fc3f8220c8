/* Predicts the choices that ranks make when they run, by the rules of coll_rules.h. */
#include "lib/plan/cost.h"

#include <math.h>

#include "lib/plan/cost_stage.h"

/* Seconds for each byte that a rank sends. */
static double seconds_per_byte(struct cost cost)
{
	return (cost.seconds - cost.latency_s) / cost.bytes_sent;
}

struct cost_measured cost_measure(const struct cost_env *env, const struct partition *all)
{
	struct cost_measured measured = { 0 };
	struct cost_env brief = *env;
	int n = env->world;
	double longest_s;

	brief.brief = true;
	brief.bytes = COST_WINDOW_MAX;
	if (n == 1)
		return measured;
	for (int i = 0; i < n; i++)
		measured.alpha_s =
			fmax(measured.alpha_s, cost_latency(env, env->host_of[all->ranks[i]],
							    env->host_of[all->ranks[(i + 1) % n]]));
	measured.beta_s = measured.ring_beta_s = seconds_per_byte(cost_ring(&brief, all));
	brief.measured = (struct cost_measured){ 0 }; /* all ranks send to all others at once */
	brief.bytes = 0;
	longest_s = cost_flat(&brief, all).seconds - (n - 2) * COST_MESSAGE_S;
	if (longest_s < COST_KNOWN_S)
		return measured;
	brief.bytes = COST_WINDOW_MAX;
	measured.alpha_s = longest_s;
	measured.beta_s = seconds_per_byte(cost_flat(&brief, all));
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

/* Predicts the choices that ranks make when they run, by the rules of
 * runtime/coll/coll_cost.c and runtime/sync/core/batch.c. */
#include "lib/plan/cost.h"

#include <math.h>

#include "lib/plan/cost_stage.h"
#include "lib/plan/cost_work.h"

static const double LONG_BUCKET = 8; /* round trips; such a bucket is sent alone */
static const double CODING_S = 1e-9; /* typical codec time per byte of float32 */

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
	brief.bytes = 0;
	longest_s = cost_flat(&brief, all).seconds - (n - 2) * COST_MESSAGE_S;
	if (longest_s < COST_KNOWN_S)
		return measured;
	brief.bytes = COST_WINDOW_MAX;
	measured.alpha_s = longest_s;
	measured.beta_s = seconds_per_byte(cost_flat(&brief, all));
	return measured;
}

enum cost_algorithm cost_choose(const struct cost_measured *measured, int n, double bytes)
{
	double sent = (n - 1) * bytes / n, once = measured->alpha_s + (n - 2) * COST_MESSAGE_S;
	double ring = 2 * ((n - 1) * measured->alpha_s + sent * measured->ring_beta_s);
	double direct = 2 * (once + sent * measured->beta_s) + sent * COST_ADD_S;
	double flat = once + n * sent * (measured->beta_s + COST_ADD_S);

	if (n == 1)
		return COST_RING;
	if (flat < direct && flat < ring && n * sent <= COST_WINDOW_MAX)
		return COST_FLAT;
	return n > 2 && direct < COST_WORTH * ring ? COST_DIRECT : COST_RING;
}

double cost_segment(const struct cost_measured *measured)
{
	double least = measured->alpha_s >= COST_FAR_S ? COST_FAR_BYTES_PER_S : 0;
	double window =
		fmin(4 * measured->alpha_s * fmax(1 / measured->beta_s, least), COST_WINDOW_MAX);
	double bytes = fmax(10 * COST_MESSAGE_S / measured->beta_s, window / COST_DEPTH_MAX);

	return fmin((floor(bytes / COST_SEGMENT_MIN) + 1) * COST_SEGMENT_MIN, COST_SEGMENT_MAX);
}

int cost_batches(const struct cost_env *env, bool compressed, int buckets, double bucket_bytes)
{
	double byte_s = compressed ? CODING_S + env->codec.ratio * env->measured.beta_s
				   : env->measured.beta_s;
	double in_flight = 2 * env->measured.alpha_s / byte_s, wanted;

	if (buckets <= 1 || env->world == 1)
		return 1;
	if (LONG_BUCKET * in_flight <= bucket_bytes)
		return buckets;
	wanted = fmax(floor(sqrt(env->bytes / in_flight)), 1);
	return (int)ceil(buckets / ceil(buckets / wanted));
}

/* Assignment of parameter shards to ranks. */
#include "runtime/sync/server/param_map.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "runtime/sync/core/strategy.h"

/* Rate of a host's slowest outgoing link, divided among its ranks that hold shards. */
static double rate_of(const struct sync_env *env, const double *parts, size_t rank)
{
	size_t host = (size_t)env->host_of[rank], to = links_slowest(env->links, host);
	double here = 0;

	for (size_t r = 0; r < (size_t)env->world->count; r++)
		here += env->host_of[r] == (int)host ? parts[r] : 0;
	return to == env->links->hosts ? NAN : links_rate(env->links, host, to) / here;
}

/* Input: parts[] is 1 for ranks with a shard. It becomes their rates if all are known. */
static void param_map_weigh(const struct sync_env *env, double *parts)
{
	size_t n = (size_t)env->world->count;
	SCOPED_FREE double *rates = xcalloc(n, sizeof(*rates));
	bool known = env->links && env->host_of;

	for (size_t r = 0; r < n && known; r++) {
		rates[r] = parts[r] > 0 ? rate_of(env, parts, r) : 0;
		known = isfinite(rates[r]) && (rates[r] > 0 || parts[r] == 0);
	}
	for (size_t r = 0; r < n && known; r++)
		parts[r] = rates[r];
}

static int param_map_choose(double *parts, const struct opt_counts *ranks, size_t world,
			    struct error *err)
{
	for (size_t i = 0; i < ranks->count; i++) {
		size_t rank = ranks->values[i];

		if (rank >= world)
			return error_set(err,
					 "sync.servers: invalid rank %zu; it must be less than the "
					 "number of ranks (%zu)",
					 rank, world);
		if (parts[rank] > 0)
			return error_set(err, "sync.servers: rank %zu is listed twice", rank);
		parts[rank] = 1;
	}
	for (size_t r = 0; r < world && ranks->count == 0; r++)
		parts[r] = 1;
	return 0;
}

size_t *param_map_bounds(const struct opt_counts *ranks, const struct sync_env *env,
			 struct error *err)
{
	size_t n = (size_t)env->world->count;
	SCOPED_FREE double *parts = xcalloc(n, sizeof(*parts));
	double sum = 0, so_far = 0;
	size_t *bounds;

	if (param_map_choose(parts, ranks, n, err) < 0)
		return NULL;
	param_map_weigh(env, parts);
	for (size_t r = 0; r < n; r++)
		sum += parts[r];
	bounds = xcalloc(n + 1, sizeof(*bounds));
	for (size_t r = 0; r < n; r++) {
		so_far += parts[r];
		bounds[r + 1] = (size_t)llround((double)env->count * (so_far / sum));
	}
	return bounds;
}

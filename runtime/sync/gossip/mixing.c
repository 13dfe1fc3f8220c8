/* Mixing weights of a rank and its neighbours. */
#include "runtime/sync/gossip/mixing.h"

#include <math.h>
#include <stdbool.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/sync/core/strategy.h"
#include "runtime/sync/gossip/graph.h"

/* The remainder of `weight` after giving away `parts`, rounded as floats are, so that the sum stays
 * constant over many steps. */
static float rest_of(float weight, int parts)
{
	return (float)(1 - (double)parts * (double)weight);
}

struct mixing mixing_metropolis(const struct graph *graph, const struct sync_env *env)
{
	bool *to = sync_own(env, xcalloc((size_t)graph->count, sizeof(*to)));
	float *weight = sync_own(env, xcalloc((size_t)graph->count, sizeof(*weight)));
	struct mixing mixing = { .edges = { .to = to, .weight = weight } };
	int index = env->world->index;
	double rest = 1;

	for (int i = 0; i < graph->count; i++) {
		if (!graph_has(graph, index, i))
			continue;
		to[i] = true;
		weight[i] = (float)graph_metropolis(graph, index, i);
		mixing.sources++;
		rest -= (double)weight[i];
	}
	weight[index] = (float)fmax(rest, 0);
	return mixing;
}

struct mixing mixing_push(const struct graph *graph, const struct sync_env *env)
{
	bool *to = sync_own(env, xcalloc((size_t)graph->count, sizeof(*to)));
	float *weight = sync_own(env, xcalloc((size_t)graph->count, sizeof(*weight)));
	struct mixing mixing = { .edges = { .to = to, .weight = weight } };
	int index = env->world->index;
	int degree;
	const int *ends = graph_ends(graph, index, &degree);

	for (int e = 0; e < degree; e++)
		to[ends[e]] = true;
	weight[index] = rest_of((float)graph_push(graph, index), degree);
	for (int from = 0; from < graph->count; from++) {
		if (!graph_has(graph, from, index))
			continue;
		weight[from] = (float)graph_push(graph, from);
		mixing.sources++;
	}
	return mixing;
}

double mixing_distance(float *x, const float *mix, size_t count)
{
	double size = sqrt(cpu_sum_squares(mix, count));

	cpu_axpy(x, -1, mix, count);
	return size > 0 ? sqrt(cpu_sum_squares(x, count)) / size : 0;
}

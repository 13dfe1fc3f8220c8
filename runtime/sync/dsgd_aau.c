/*
 * Asynchronous decentralised SGD with adaptive updates: a rank waits until its graph has a new edge
 * between it and another waiting rank (runtime/sync/gossip/pathsearch.h), never for a certain rank;
 * then all waiting ranks average with their neighbours among them.
 */
#include "runtime/sync/core/strategy.h"

#include "lib/base/error.h"
#include "runtime/sync/gossip/group_average.h"
#include "runtime/sync/gossip/pathsearch.h"
#include "runtime/sync/gossip/topology.h"

struct params {
	struct topology_params graph;
	int edges; /* enum pathsearch_rule */
	size_t repeats;
};

static const char *const rules[] = { "forest", "edge", NULL };

static const struct opt options[] = {
	TOPOLOGY_UNDIRECTED(params, graph, "exponential"),
	{ "edges", OPT_CHOICE, offsetof(struct params, edges), "forest",
	  "which neighbours may average: only those not yet connected in this cycle (forest), or "
	  "any pair that has not averaged in this cycle",
	  .choices = rules },
	{ "repeats", OPT_COUNT, offsetof(struct params, repeats), "16",
	  "extra times per cycle that a rank may average over graph edges that were already used",
	  .max = 1e6 },
	{ 0 }
};

struct state {
	struct group_average *average; /* first */
	struct graph graph;
	struct pathsearch search;
};

static int dsgd_aau_ready(void *search, int index, const int **members)
{
	struct pathsearch_event event;

	if (!pathsearch_ready(search, index, &event))
		return 0;
	*members = event.members;
	return event.count;
}

static void reset(void *search)
{
	pathsearch_reset(search);
}

static void dsgd_aau_put(const void *search, struct buf *out)
{
	pathsearch_put(search, out);
}

static int dsgd_aau_get(void *search, struct wire *from)
{
	return pathsearch_get(search, from);
}

static void parts(const void *search, const int *members, int count, int of, double *part)
{
	const struct pathsearch *own = search;

	pathsearch_parts(own->graph, members, count, of, part);
}

static const struct group_rule rule = { .ready = dsgd_aau_ready,
					.reset = reset,
					.put = dsgd_aau_put,
					.get = dsgd_aau_get,
					.parts = parts };

static int dsgd_aau_init(void *memory, const void *params, const struct sync_env *env,
			 struct error *err)
{
	const struct params *given = params;
	struct state *state = memory;

	if (topology_undirected(&state->graph, &given->graph, env, err) < 0)
		return -1;
	state->search =
		pathsearch_new(&state->graph, (enum pathsearch_rule)given->edges, given->repeats);
	state->average =
		group_average_new(env, &rule, &state->search, graph_max_degree(&state->graph));
	return 0;
}

static void dsgd_aau_fini(void *memory)
{
	struct state *state = memory;

	pathsearch_release(&state->search);
	graph_release(&state->graph);
}

static struct sync_memory dsgd_aau_memory(const void *params, const struct sync_sizes *sizes)
{
	const struct params *given = params;
	int degree = topology_most_neighbours(&given->graph, sizes->ranks);

	/* Most averages are between two ranks. */
	return (struct sync_memory){ .arrays = 1 + degree, .messages = 1 + 0.75 * degree };
}

const struct sync_strategy sync_dsgd_aau = {
	.entry = { .name = "dsgd_aau",
		   .summary = "straggler-tolerant gossip: ranks average with whichever neighbours "
			      "are ready",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.payload = SYNC_PAYLOAD_RAW_WEIGHTS,
	.own_samples = true,
	.follows = true,
	.memory = dsgd_aau_memory,
	.planning = { TOPOLOGY_UNDIRECTED_PLANNING },
	.async = &group_average_async,
	.init = dsgd_aau_init,
	.report = group_average_report,
	.serve = group_average_serve,
	.fini = dsgd_aau_fini,
};

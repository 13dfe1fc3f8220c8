/* Options and construction of a recipe's communication graph. Vertex v is rank world->ranks[v],
 * and this rank is vertex world->index. */
#ifndef DSTRAIN_RUNTIME_TOPOLOGY_H
#define DSTRAIN_RUNTIME_TOPOLOGY_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"
#include "runtime/sync/gossip/graph.h"

struct buf;
struct error;
struct pattern;
struct sync_env;

struct topology_params {
	int kind; /* index in the strategy's list of names */
	double probability;
	size_t degree;
};

extern const char *const topology_names[];	  /* undirected */
extern const char *const topology_pushed_names[]; /* directed and constant */
extern const char *const topology_varied_names[]; /* directed, including `one_peer` */

/* Option rows for a strategy whose struct params has a struct topology_params as `field`. */
/* clang-format off */
#define TOPOLOGY_UNDIRECTED(params, field, fallback) \
	TOPOLOGY_ROWS(params, field, topology_names, fallback), \
	{ "graph_degree", OPT_COUNT, offsetof(struct params, field.degree), "3", \
	  "maximum degree for graph: links, which adds the fastest links to a spanning tree", .min = 1, .max = 65535 }
#define TOPOLOGY_PUSHED(params, field) \
	TOPOLOGY_ROWS(params, field, topology_pushed_names, "exponential")
#define TOPOLOGY_VARIED(params, field) \
	TOPOLOGY_ROWS(params, field, topology_varied_names, "one_peer")

#define TOPOLOGY_ROWS(params, field, names, fallback) \
	{ "graph", OPT_CHOICE, offsetof(struct params, field.kind), fallback, \
	  "communication graph", .choices = names }, \
	{ "graph_probability", OPT_REAL, offsetof(struct params, field.probability), "0.4", \
	  "edge probability of a random graph", .min = 0.001, .max = 1 }
/* clang-format on */

/* Members of sync_planning, for a strategy whose params begin with a struct topology_params. */
#define TOPOLOGY_UNDIRECTED_PLANNING                                                              \
	.wants_links = topology_undirected_wants_links, .describe = topology_undirected_describe, \
	.pattern = topology_undirected_pattern
#define TOPOLOGY_DIRECTED_PLANNING                                                            \
	.wants_links = topology_directed_wants_links, .describe = topology_directed_describe, \
	.pattern = topology_directed_pattern
bool topology_undirected_wants_links(const void *params);
bool topology_directed_wants_links(const void *params);
void topology_undirected_describe(const void *params, const struct sync_env *env, struct buf *out);
void topology_directed_describe(const void *params, const struct sync_env *env, struct buf *out);
void topology_undirected_pattern(const void *params, const struct sync_env *env,
				 struct pattern *out);
void topology_directed_pattern(const void *params, const struct sync_env *env, struct pattern *out);

/* Builds the graph for TOPOLOGY_UNDIRECTED, which the caller releases. Fails if it needs links
 * that are unknown. */
int topology_undirected(struct graph *graph, const struct topology_params *params,
			const struct sync_env *env, struct error *err);
/* Builds the graph of a step for TOPOLOGY_PUSHED and TOPOLOGY_VARIED, which the caller releases.
 * The graphs repeat after topology_period steps. */
struct graph topology_directed(const struct topology_params *params, const struct sync_env *env,
			       size_t step);
size_t topology_period(const struct topology_params *params, int world);

/* Return the largest degree of a graph for TOPOLOGY_UNDIRECTED and TOPOLOGY_PUSHED, before
 * training. It is an estimate if the graph depends on the links or the seed. */
int topology_most_neighbours(const struct topology_params *params, size_t ranks);
int topology_most_pushed(const struct topology_params *params, size_t ranks);

#endif

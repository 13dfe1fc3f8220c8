/* Communication graph of a recipe, and the options of strategies that use one. Vertex v is the rank
 * world->ranks[v], this rank is vertex world->index. */
#ifndef DSTRAIN_RUNTIME_TOPOLOGY_H
#define DSTRAIN_RUNTIME_TOPOLOGY_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"
#include "runtime/sync/gossip/graph.h"

struct error;
struct sync_env;

struct topology_params {
	int kind; /* index in the strategy's list of names */
	double probability;
	size_t degree;
};

extern const char *const topology_names[];	  /* undirected */
extern const char *const topology_pushed_names[]; /* directed and constant */
extern const char *const topology_varied_names[]; /* directed, and `one_peer` */

/* Option rows for a strategy whose struct params has a struct topology_params as `field`. */
/* clang-format off */
#define TOPOLOGY_UNDIRECTED(params, field) \
	TOPOLOGY_ROWS(params, field, topology_names, "ring"), \
	{ "graph_degree", OPT_COUNT, offsetof(struct params, field.degree), "3", \
	  "maximum degree with graph links: a spanning tree, then the fastest links", .min = 1, .max = 65535 }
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

/* As sync_planning.wants_links. */
bool topology_wants_links(const struct topology_params *params);

/* Graph of TOPOLOGY_UNDIRECTED. Unknown links are an error. The caller owns the graph. */
int topology_undirected(struct graph *graph, const struct topology_params *params,
			const struct sync_env *env, struct error *err);
/* Graphs of TOPOLOGY_PUSHED and TOPOLOGY_VARIED: step t uses graph t % *count of the array. The
 * caller frees the array and its members. */
struct graph *topology_directed(const struct topology_params *params, const struct sync_env *env,
				size_t *count);

#endif

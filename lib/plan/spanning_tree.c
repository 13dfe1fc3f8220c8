/*
 * Grows a spanning tree by Prim's algorithm. The weight of an edge is the load that it adds to its
 * links, plus its latency from the root. Loads count with their fourth power, so that mainly the
 * busiest link matters, and fast links are used to keep the tree shallow.
 */
#include "lib/plan/spanning_tree.h"

#include <math.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/plan/cost_stage.h"

enum { MOST_CHILDREN = 4 }; /* limits a rank's additions, and its load on unknown links */

struct vertex {
	bool attached;
	int children;
	double depth_s; /* latency from the root and back */
	double weight;	/* of its lightest edge to the tree so far */
};

struct growth {
	const struct cost_env *env;
	const int *order;
	double least_s;		 /* time of the vector between the slowest pair */
	int *loads, *path;	 /* [segments] edges over each; scratch */
	struct vertex *vertices; /* [world] */
};

static double round_trip_s(const struct cost_env *env, int a, int b)
{
	double segment = (double)coll_cost_tree_segment((size_t)env->bytes);

	return cost_message(env, a, b, segment) + cost_message(env, b, a, segment);
}

static double penalty(const struct growth *growth, double seconds)
{
	double ratio = seconds / growth->least_s;

	return growth->least_s * ratio * ratio * ratio * ratio;
}

/* Returns the weight of one direction of an edge, and adds `load` to its segments. */
static double weigh_hop(struct growth *growth, int from, int to, int load)
{
	const struct cost_env *env = growth->env;
	int count = segment_index_path(flow_net_index(env->net), env->host_of[from],
				       env->host_of[to], growth->path);
	double weight = penalty(growth, cost_message(env, from, to, env->bytes));

	for (int i = 0; i < count; i++) {
		int *edges = &growth->loads[growth->path[i]];
		double once_s =
			fmax(env->bytes / env->links->segments[growth->path[i]].bytes_per_s, 0);

		weight += penalty(growth, (*edges + 1) * once_s) - penalty(growth, *edges * once_s);
		*edges += load;
	}
	return weight;
}

static double weigh_edge(struct growth *growth, int parent, int child, int load)
{
	return weigh_hop(growth, parent, child, load) + weigh_hop(growth, child, parent, load) +
	       growth->vertices[parent].depth_s + round_trip_s(growth->env, parent, child);
}

/* Returns the rank that is nearest to all others, and sets growth->least_s. */
static int find_root(struct growth *growth)
{
	const struct cost_env *env = growth->env;
	const int *order = growth->order;
	double least = INFINITY;
	int root = order[0];

	for (int i = 0; i < env->world; i++) {
		double sum = 0;

		for (int j = 0; j < env->world; j++) {
			sum += round_trip_s(env, order[i], order[j]);
			growth->least_s =
				fmax(growth->least_s, cost_message(env, i, j, env->bytes));
		}
		if (sum < least) {
			least = sum;
			root = order[i];
		}
	}
	return root;
}

/* Adds the edges of the newest rank of the tree. Returns the rank with the lightest edge. */
static int find_next(struct growth *growth, int newest)
{
	int next = -1;

	growth->vertices[newest].attached = true;
	for (int i = 0; i < growth->env->world; i++) {
		int rank = growth->order[i];
		struct vertex *vertex = &growth->vertices[rank];

		if (vertex->attached)
			continue;
		vertex->weight = fmin(vertex->weight, weigh_edge(growth, newest, rank, 0));
		if (next < 0 || vertex->weight < growth->vertices[next].weight)
			next = rank;
	}
	return next;
}

/* Weighs the edges again, because the loads have grown. Returns the parent. */
static int attach(struct growth *growth, int child)
{
	struct vertex *vertices = growth->vertices;
	double least = INFINITY;
	int parent = -1;

	for (int i = 0; i < growth->env->world; i++) {
		int rank = growth->order[i];
		double weight;

		if (!vertices[rank].attached || vertices[rank].children == MOST_CHILDREN)
			continue;
		weight = weigh_edge(growth, rank, child, 0);
		if (parent < 0 || weight < least) {
			least = weight;
			parent = rank;
		}
	}
	weigh_edge(growth, parent, child, 1);
	vertices[parent].children++;
	vertices[child].depth_s =
		vertices[parent].depth_s + round_trip_s(growth->env, parent, child);
	return parent;
}

int *spanning_tree_new(const struct cost_env *env, const int *order)
{
	SCOPED_FREE int *loads = xcalloc(env->links->segment_count, sizeof(*loads));
	SCOPED_FREE int *path = xcalloc(env->links->segment_count, sizeof(*path));
	SCOPED_FREE struct vertex *vertices = xcalloc((size_t)env->world, sizeof(*vertices));
	struct growth growth = { env, order, 0, loads, path, vertices };
	int *parents = xcalloc((size_t)env->world, sizeof(*parents));
	int rank = find_root(&growth);

	for (int i = 0; i < env->world; i++)
		vertices[i].weight = INFINITY;
	parents[rank] = rank;
	while ((rank = find_next(&growth, rank)) >= 0)
		parents[rank] = attach(&growth, rank);
	return parents;
}

int spanning_tree_degree(const int *parents, int world, int rank)
{
	int degree = 0;

	for (int other = 0; other < world; other++)
		if (other != rank && (parents[other] == rank || parents[rank] == other))
			degree++;
	return degree;
}

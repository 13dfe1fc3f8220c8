/*
 * Schedules the averaging events of asynchronous decentralised SGD with adaptive updates, after
 * Xiong, Yan, Wang and Li, "Straggler-resilient decentralized learning via adaptive asynchronous
 * updates", MobiHoc 2024. Workers that have finished a step wait until a new edge joins two of
 * them. All waiting workers then average with their waiting neighbours and continue. A cycle
 * ends when the recorded edges connect all workers, so every worker takes part in every cycle.
 * This is a pure state machine, without threads or messages.
 *
 * Unlike the paper, a cycle may allow a limited number of events on used edges, so that
 * connected workers need not wait for a straggler.
 */
#ifndef DSTRAIN_RUNTIME_PATHSEARCH_H
#define DSTRAIN_RUNTIME_PATHSEARCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/sync/gossip/graph.h"

struct buf;
struct wire;

/* Defines a new edge. FOREST: it joins two trees of recorded edges, so a cycle of n workers has
 * n - 1 events. EDGE: it has not been recorded in this cycle. */
enum pathsearch_rule { PATHSEARCH_FOREST, PATHSEARCH_EDGE };

struct pathsearch_edge {
	int from, to;
};

struct pathsearch {
	const struct graph *graph; /* borrowed; undirected and connected */
	enum pathsearch_rule rule;
	uint64_t most_repeats, repeats; /* events per cycle without a new edge */
	uint64_t cycle;
	int trees;
	int *tree;		       /* [count] smallest vertex of each vertex's tree */
	struct pathsearch_edge *edges; /* recorded in this cycle */
	size_t edge_count;
	int *ready; /* [count] waiting workers, in order of arrival */
	int ready_count;
};

/* members[count] lists the waiting workers in arrival order; the last is an endpoint of the edge
 * that triggered the event. Valid until the next call. */
struct pathsearch_event {
	const int *members;
	int count;
	struct pathsearch_edge edge;
	uint64_t cycle;
};

/* Allows `repeats` events without a new edge per worker and cycle; 0 follows the paper. */
struct pathsearch pathsearch_new(const struct graph *graph, enum pathsearch_rule rule,
				 uint64_t repeats);
void pathsearch_release(struct pathsearch *search);
/* Resets to cycle 0, without waiting workers. */
void pathsearch_reset(struct pathsearch *search);
/* Records that `vertex` has started waiting. Returns true if that triggers an event. */
bool pathsearch_ready(struct pathsearch *search, int vertex, struct pathsearch_event *event);
/* Serialises the state that travels with the token. */
void pathsearch_put(const struct pathsearch *search, struct buf *out);
/* Returns -1 if the data is malformed, which leaves the search invalid. */
int pathsearch_get(struct pathsearch *search, struct wire *from);

/*
 * Computes Metropolis weights among members[count]. part[i] is the weight of member i in the
 * result of member `of`: 1 / (1 + max(p_of, p_i)) for neighbours and 0 otherwise, where p is a
 * member's degree within the group.
 */
void pathsearch_parts(const struct graph *graph, const int *members, int count, int of,
		      double *part);

#endif

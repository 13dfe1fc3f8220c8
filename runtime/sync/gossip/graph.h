/*
 * Communication graphs and mixing weights for decentralised strategies. Vertices 0 .. count-1
 * are positions in a group. The functions are pure, so every rank builds the same graph.
 *
 * An undirected graph stores each edge in both directions. No graph has self-loops.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_GOSSIP_GRAPH_H
#define DSTRAIN_RUNTIME_SYNC_GOSSIP_GRAPH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;

/* A zeroed struct is a valid empty graph. */
struct graph {
	int count;
	int *first; /* [count + 1] */
	int *ends;  /* edges of vertex v: to ends[first[v]] .. ends[first[v + 1] - 1], ascending */
};

/* Undirected and connected. */
struct graph graph_ring(int count);
struct graph graph_torus(int count); /* as square as the divisors of count allow; else a ring */
struct graph graph_exponential(int count); /* edges at distances 1, 2, 4 ... */
struct graph graph_complete(int count);
/* Builds an Erdos-Renyi graph with edge `probability`, retrying until it is connected. Fails if
 * no attempt succeeds. */
int graph_erdos_renyi(struct graph *out, int count, double probability, uint64_t seed,
		      struct error *err);
/*
 * Builds a maximum spanning tree by link rate, then adds edges, fastest first, while both ends
 * have fewer than `degree`. rates[i * count + j] is the rate of the pair i < j; NAN sorts last.
 * Ties go to nearby vertices.
 */
struct graph graph_links(int count, const double *rates, int degree);
/* Builds a spanning tree from the fastest links, with at most `degree` >= 2 edges per vertex. */
struct graph graph_tree(int count, const double *rates, int degree);
struct graph graph_star(int count, int centre);

/* Directed and strongly connected. */
struct graph graph_directed_ring(int count);
struct graph graph_directed_exponential(int count); /* edges at distances 1, 2, 4 ... */
/* A ring in random order, and each other edge with `probability`. */
struct graph graph_directed_random(int count, double probability, uint64_t seed);
/* One edge at distance 2^(step % graph_powers). Only the union over graph_powers steps is
 * connected. */
struct graph graph_one_peer(int count, size_t step);
size_t graph_powers(int count); /* number of powers of two below count; at least 1 */

void graph_release(struct graph *graph);

/* Returns the *degree out-neighbours of `from`, ascending. The array is borrowed. */
const int *graph_ends(const struct graph *graph, int from, int *degree);
int graph_degree(const struct graph *graph, int from); /* number of out-neighbours */
int graph_max_degree(const struct graph *graph);
bool graph_has(const struct graph *graph, int from, int to);
/* Returns true if every vertex can reach every other vertex. */
bool graph_is_connected(const struct graph *graph);
/* Returns the graph with all edges reversed. */
struct graph graph_reverse(const struct graph *graph);
/* Returns the graph in which vertex v has become label[v]. */
struct graph graph_relabel(const struct graph *graph, const int *label);
/* Returns the maximum over all cycles of the mean edge weight, or -INFINITY if there is no cycle.
 * weights[e] belongs to the edge to ends[e]. */
double graph_cycle_mean(const struct graph *graph, const double *weights);

/* Metropolis weights of an undirected graph: P_ij = 1 / (1 + max(p_i, p_j)) for neighbours with
 * degrees p, P_ii = 1 - the sum of the others, 0 elsewhere. Symmetric, rows sum to 1. */
double graph_metropolis(const struct graph *graph, int i, int j);
/* Returns the push-sum weight: the fraction that `from` keeps, and sends to each out-neighbour.
 * Columns sum to 1. */
double graph_push(const struct graph *graph, int from);

#endif

/* Communication graphs, and the mixing weights of neighbours. */
#include "runtime/sync/gossip/graph.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/device/rng.h"

enum { DRAWS = 1000 }; /* attempts at a connected random graph */

/* Adjacency matrix of a graph under construction: is[from * count + to]. */
struct drawing {
	int count;
	bool *is;
};

static struct drawing drawing_new(int count)
{
	assert(count > 0);
	return (struct drawing){ .count = count,
				 .is = xcalloc((size_t)count * (size_t)count, sizeof(bool)) };
}

/* Places wrap around; a vertex has no edge to itself. */
static void graph_add(struct drawing *drawing, int from, int to)
{
	from %= drawing->count;
	to %= drawing->count;
	if (from != to)
		drawing->is[(size_t)from * (size_t)drawing->count + (size_t)to] = true;
}

static void add_pair(struct drawing *drawing, int i, int j)
{
	graph_add(drawing, i, j);
	graph_add(drawing, j, i);
}

/* Frees the drawing. */
static struct graph graph_of(struct drawing *drawing)
{
	struct graph graph = { .count = drawing->count };
	size_t cells = (size_t)graph.count * (size_t)graph.count, edges = 0;

	for (size_t i = 0; i < cells; i++)
		edges += drawing->is[i];
	graph.first = xcalloc((size_t)graph.count + 1, sizeof(*graph.first));
	graph.ends = xcalloc(edges + 1, sizeof(*graph.ends));
	edges = 0;
	for (size_t i = 0; i < cells; i++) {
		if (drawing->is[i])
			graph.ends[edges++] = (int)(i % (size_t)graph.count);
		graph.first[i / (size_t)graph.count + 1] = (int)edges;
	}
	free(drawing->is);
	*drawing = (struct drawing){ 0 };
	return graph;
}

void graph_release(struct graph *graph)
{
	free(graph->first);
	free(graph->ends);
	*graph = (struct graph){ 0 };
}

/* Joins each vertex to those at the distances first, 2 first, 4 first, ... up to `last`. */
static struct graph circulant(int count, int first, int last,
			      void (*add)(struct drawing *drawing, int from, int to))
{
	struct drawing drawing = drawing_new(count);

	for (int i = 0; i < count; i++)
		for (int distance = first; distance <= last; distance *= 2)
			add(&drawing, i, i + distance);
	return graph_of(&drawing);
}

struct graph graph_ring(int count)
{
	return circulant(count, 1, 1, add_pair);
}

struct graph graph_torus(int count)
{
	struct drawing drawing = drawing_new(count);
	int height = 1, width;

	for (int divisor = 1; divisor <= count / divisor; divisor++)
		if (count % divisor == 0)
			height = divisor;
	width = count / height;
	for (int i = 0; i < count; i++) {
		add_pair(&drawing, i, i / width * width + (i + 1) % width);
		add_pair(&drawing, i, i + width);
	}
	return graph_of(&drawing);
}

struct graph graph_exponential(int count)
{
	return circulant(count, 1, count - 1, add_pair);
}

struct graph graph_complete(int count)
{
	struct drawing drawing = drawing_new(count);

	for (int i = 0; i < count; i++)
		for (int j = 0; j < i; j++)
			add_pair(&drawing, i, j);
	return graph_of(&drawing);
}

static struct graph draw_pairs(int count, double probability, const struct rng *rng)
{
	struct drawing drawing = drawing_new(count);
	uint64_t pair = 0;

	for (int i = 0; i < count; i++)
		for (int j = 0; j < i; j++)
			if (rng_uniform(rng, pair++) < probability)
				add_pair(&drawing, i, j);
	return graph_of(&drawing);
}

int graph_erdos_renyi(struct graph *out, int count, double probability, uint64_t seed,
		      struct error *err)
{
	for (uint64_t attempt = 0; attempt < DRAWS; attempt++) {
		struct rng rng = rng_make(seed, RNG_GRAPH, attempt, 0);
		struct graph graph = draw_pairs(count, probability, &rng);

		if (graph_is_connected(&graph)) {
			*out = graph;
			return 0;
		}
		graph_release(&graph);
	}
	return error_set(err,
			 "no connected graph found in %d attempts for %d ranks with edge "
			 "probability %g; increase sync.graph_probability",
			 DRAWS, count, probability);
}

struct edge {
	double rate;
	int i, j, away; /* distance of the places on the ring */
};

static int compare_edges(const void *left, const void *right)
{
	const struct edge *a = left, *b = right;

	if (a->rate != b->rate)
		return a->rate > b->rate ? -1 : 1;
	if (a->away != b->away)
		return a->away < b->away ? -1 : 1;
	return a->i != b->i ? (a->i < b->i ? -1 : 1) : (a->j > b->j) - (a->j < b->j);
}

/* All pairs, fastest first. */
static struct edge *sort_edges(int count, const double *rates, size_t *edges)
{
	struct edge *sorted = xcalloc((size_t)count * (size_t)count / 2 + 1, sizeof(*sorted));

	*edges = 0;
	for (int i = 0; i < count; i++) {
		for (int j = i + 1; j < count; j++) {
			double rate = rates[(size_t)i * (size_t)count + (size_t)j];
			int away = j - i < count - (j - i) ? j - i : count - (j - i);

			sorted[(*edges)++] = (struct edge){ isnan(rate) ? -1 : rate, i, j, away };
		}
	}
	qsort(sorted, *edges, sizeof(*sorted), compare_edges);
	return sorted;
}

/* Kruskal's algorithm: part[] is the connected component of each vertex. */
static bool joins_parts(int *part, int count, const struct edge *edge)
{
	int from = part[edge->i], to = part[edge->j];

	for (int v = 0; v < count && from != to; v++)
		if (part[v] == from)
			part[v] = to;
	return from != to;
}

/* Joins the components while both ends have fewer than limit[0] edges, then adds edges while they
 * have fewer than limit[1]. */
static struct graph add_fastest(int count, const double *rates, const int limit[2])
{
	struct drawing drawing = drawing_new(count);
	SCOPED_FREE int *part = xcalloc((size_t)count, sizeof(*part)), *degrees = NULL;
	size_t edges;
	SCOPED_FREE struct edge *sorted = sort_edges(count, rates, &edges);

	degrees = xcalloc((size_t)count, sizeof(*degrees));
	for (int v = 0; v < count; v++)
		part[v] = v;
	for (int more = 0; more <= 1; more++) {
		for (size_t k = 0; k < edges; k++) {
			const struct edge *edge = &sorted[k];
			bool room =
				degrees[edge->i] < limit[more] && degrees[edge->j] < limit[more];
			bool taken = drawing.is[(size_t)edge->i * (size_t)count + (size_t)edge->j];

			if (taken || !room || !(more || joins_parts(part, count, edge)))
				continue;
			add_pair(&drawing, edge->i, edge->j);
			degrees[edge->i]++;
			degrees[edge->j]++;
		}
	}
	return graph_of(&drawing);
}

struct graph graph_links(int count, const double *rates, int degree)
{
	return add_fastest(count, rates, (const int[]){ count, degree });
}

struct graph graph_tree(int count, const double *rates, int degree)
{
	assert(degree >= 2);
	return add_fastest(count, rates, (const int[]){ degree, 0 });
}

struct graph graph_star(int count, int centre)
{
	struct drawing drawing = drawing_new(count);

	for (int i = 0; i < count; i++)
		add_pair(&drawing, centre, i);
	return graph_of(&drawing);
}

struct graph graph_directed_ring(int count)
{
	return circulant(count, 1, 1, graph_add);
}

struct graph graph_directed_exponential(int count)
{
	return circulant(count, 1, count - 1, graph_add);
}

struct graph graph_directed_random(int count, double probability, uint64_t seed)
{
	struct drawing drawing = drawing_new(count);
	struct rng ring = rng_make(seed, RNG_GRAPH, 0, 1), edges = rng_make(seed, RNG_GRAPH, 0, 2);
	SCOPED_FREE uint32_t *order = xcalloc((size_t)count, sizeof(*order));
	uint64_t edge = 0;

	for (int i = 0; i < count; i++)
		order[i] = (uint32_t)i;
	rng_shuffle(&ring, order, (size_t)count);
	for (int i = 0; i < count; i++)
		graph_add(&drawing, (int)order[i], (int)order[(i + 1) % count]);
	for (int i = 0; i < count; i++)
		for (int j = 0; j < count; j++)
			if (rng_uniform(&edges, edge++) < probability)
				graph_add(&drawing, i, j);
	return graph_of(&drawing);
}

struct graph graph_one_peer(int count, size_t step)
{
	int distance = 1 << step % graph_powers(count);

	return circulant(count, distance, distance, graph_add);
}

size_t graph_powers(int count)
{
	size_t powers = 1;

	while (1 << powers < count)
		powers++;
	return powers;
}

int graph_degree(const struct graph *graph, int from)
{
	assert(from >= 0 && from < graph->count);
	return graph->first[from + 1] - graph->first[from];
}

int graph_max_degree(const struct graph *graph)
{
	int most = 0;

	for (int v = 0; v < graph->count; v++)
		most = graph_degree(graph, v) > most ? graph_degree(graph, v) : most;
	return most;
}

const int *graph_ends(const struct graph *graph, int from, int *degree)
{
	*degree = graph_degree(graph, from);
	return graph->ends + graph->first[from];
}

bool graph_has(const struct graph *graph, int from, int to)
{
	int degree;
	const int *ends = graph_ends(graph, from, &degree);

	for (int i = 0; i < degree; i++)
		if (ends[i] == to)
			return true;
	return false;
}

/* True if vertex 0 reaches all others. */
static bool reaches_all(const struct graph *graph)
{
	SCOPED_FREE bool *seen = xcalloc((size_t)graph->count, sizeof(*seen));
	SCOPED_FREE int *found = xcalloc((size_t)graph->count, sizeof(*found));
	int count = 1;

	seen[0] = true;
	for (int next = 0; next < count; next++) {
		int degree;
		const int *ends = graph_ends(graph, found[next], &degree);

		for (int i = 0; i < degree; i++) {
			if (seen[ends[i]])
				continue;
			seen[ends[i]] = true;
			found[count++] = ends[i];
		}
	}
	return count == graph->count;
}

bool graph_is_connected(const struct graph *graph)
{
	SCOPED(graph_release) struct graph reverse = { 0 };

	if (!reaches_all(graph))
		return false;
	reverse = graph_reverse(graph);
	return reaches_all(&reverse);
}

struct graph graph_reverse(const struct graph *graph)
{
	struct drawing drawing = drawing_new(graph->count);

	for (int i = 0; i < graph->count; i++)
		for (int e = graph->first[i]; e < graph->first[i + 1]; e++)
			graph_add(&drawing, graph->ends[e], i);
	return graph_of(&drawing);
}

struct graph graph_relabel(const struct graph *graph, const int *label)
{
	struct drawing drawing = drawing_new(graph->count);

	for (int i = 0; i < graph->count; i++)
		for (int e = graph->first[i]; e < graph->first[i + 1]; e++)
			graph_add(&drawing, label[i], label[graph->ends[e]]);
	return graph_of(&drawing);
}

/* Karp, "A characterization of the minimum cycle mean in a digraph", Discrete Mathematics, 1978.
 * walk[k * n + v] is the greatest weight of a walk with k edges that ends at v. */
double graph_cycle_mean(const struct graph *graph, const double *weights)
{
	size_t n = (size_t)graph->count;
	double *walk = xcalloc((n + 1) * n, sizeof(*walk)), most = -INFINITY;

	for (size_t i = n; i < (n + 1) * n; i++)
		walk[i] = -INFINITY;
	for (size_t k = 0; k < n; k++) {
		double *next = walk + (k + 1) * n;

		for (size_t v = 0; v < n; v++)
			for (int e = graph->first[v]; e < graph->first[v + 1]; e++)
				next[graph->ends[e]] =
					fmax(next[graph->ends[e]], walk[k * n + v] + weights[e]);
	}
	for (size_t v = 0; v < n; v++) {
		double least = INFINITY;

		for (size_t k = 0; k < n; k++)
			least = fmin(least, (walk[n * n + v] - walk[k * n + v]) / (double)(n - k));
		most = fmax(most, least);
	}
	free(walk);
	return most;
}

static double mutual_weight(const struct graph *graph, int i, int j)
{
	int mine = graph_degree(graph, i), theirs = graph_degree(graph, j);

	return 1 / (1 + (double)(mine > theirs ? mine : theirs));
}

double graph_metropolis(const struct graph *graph, int i, int j)
{
	double rest = 1;
	int degree;
	const int *ends;

	if (i != j)
		return graph_has(graph, i, j) ? mutual_weight(graph, i, j) : 0;
	ends = graph_ends(graph, i, &degree);
	for (int e = 0; e < degree; e++)
		rest -= mutual_weight(graph, i, ends[e]);
	return rest;
}

double graph_push(const struct graph *graph, int from)
{
	return 1 / (1 + (double)graph_degree(graph, from));
}

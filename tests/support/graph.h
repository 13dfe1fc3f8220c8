/* Properties of gossip graphs that only tests check. */
#ifndef DSTRAIN_TESTS_SUPPORT_GRAPH_H
#define DSTRAIN_TESTS_SUPPORT_GRAPH_H

#include "runtime/sync/gossip/graph.h"

static inline bool graph_is_undirected(const struct graph *graph)
{
	for (int i = 0; i < graph->count; i++)
		for (int e = graph->first[i]; e < graph->first[i + 1]; e++)
			if (!graph_has(graph, graph->ends[e], i))
				return false;
	return true;
}

#endif

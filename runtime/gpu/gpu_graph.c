/* CUDA graphs for repeated GPU work. */
#include "runtime/gpu/gpu_graph.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/system/library.h"
#include "runtime/gpu/foreign.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_watch.h"

struct variant {
	unsigned char key[GPU_GRAPH_KEY];
	size_t length;
	uint64_t used;	  /* value of `uses` at its last use; 0: the slot is free */
	void *executable; /* NULL: not captured yet */
};

struct gpu_graph {
	GRAPH_CALLS(LIBRARY_POINTER)
	struct gpu *gpu;
	struct CUstream_st *stream;
	bool captures; /* false if the driver lacks graphs or a capture has failed */
	struct variant variants[GPU_GRAPH_VARIANTS];
	struct variant *capturing; /* NULL: none */
	int earlier;		   /* failure from before the capture; 0: none */
	uint64_t uses;
};

#define CALL(name, arguments) { #name, offsetof(struct gpu_graph, name) },
static const struct library_call calls[] = { GRAPH_CALLS(CALL){ 0 } };

struct gpu_graph *gpu_graph_new(struct gpu *gpu)
{
	static const char *const names[] = { GPU_DRIVER, NULL };
	struct gpu_graph *graph = xcalloc(1, sizeof(*graph));
	const char *missing;

	graph->gpu = gpu;
	graph->stream = gpu_stream(gpu, GPU_COMPUTE);
	graph->captures = library_find(graph, library_open(names), calls, &missing);
	return graph;
}

static void forget(struct gpu_graph *graph, struct variant *variant)
{
	if (variant->executable)
		gpu_note(graph->gpu, graph->cuGraphExecDestroy(variant->executable));
	*variant = (struct variant){ 0 };
}

void gpu_graph_free(struct gpu_graph *graph)
{
	for (size_t i = 0; graph && i < GPU_GRAPH_VARIANTS; i++)
		forget(graph, &graph->variants[i]);
	free(graph);
}

/* Returns the variant with this key. A new one replaces the least recently used. */
static struct variant *variant_for(struct gpu_graph *graph, const void *key, size_t length)
{
	struct variant *oldest = graph->variants;

	assert(length > 0 && length <= GPU_GRAPH_KEY);
	for (size_t i = 0; i < GPU_GRAPH_VARIANTS; i++) {
		struct variant *variant = &graph->variants[i];

		if (variant->length == length && memcmp(variant->key, key, length) == 0)
			return variant;
		if (variant->used < oldest->used)
			oldest = variant;
	}
	forget(graph, oldest);
	memcpy(oldest->key, key, length);
	oldest->length = length;
	return oldest;
}

bool gpu_graph_begin(struct gpu_graph *graph, const void *key, size_t length)
{
	struct variant *variant = variant_for(graph, key, length);
	bool repeats = variant->used > 0;

	variant->used = ++graph->uses;
	if (variant->executable) {
		gpu_note(graph->gpu,
			 GPU_WATCH(graph->cuGraphLaunch(variant->executable, graph->stream)));
		return false;
	}
	if (!repeats || !graph->captures)
		return true;
	graph->captures = graph->cuStreamBeginCapture_v2(graph->stream, FOREIGN_OF_THREAD) == 0;
	if (graph->captures) {
		graph->capturing = variant;
		graph->earlier = gpu_swap_failure(graph->gpu, 0);
	}
	return true;
}

/*
 * Failures during a capture are discarded, because the capture itself may have caused them. Any
 * other failure recurs when the work is queued again.
 */
bool gpu_graph_end(struct gpu_graph *graph)
{
	struct variant *variant = graph->capturing;
	void *work = NULL, *executable = NULL;
	bool complete;

	if (!variant)
		return true;
	graph->capturing = NULL;
	complete = gpu_swap_failure(graph->gpu, graph->earlier) == 0;
	graph->captures = graph->cuStreamEndCapture(graph->stream, &work) == 0 && complete &&
			  GPU_WATCH(graph->cuGraphInstantiateWithFlags(&executable, work, 0)) == 0;
	if (work)
		gpu_note(graph->gpu, graph->cuGraphDestroy(work));
	if (!graph->captures)
		return false;
	variant->executable = executable;
	gpu_note(graph->gpu, GPU_WATCH(graph->cuGraphLaunch(executable, graph->stream)));
	return true;
}

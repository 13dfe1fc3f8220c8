#include "graph.hh"

#include <list>

#include "process.hh"

/* Graphs are never freed, because streams and events refer to them. */
struct CUgraph_st {
	bool is_open = true;
	std::vector<sim::Node> nodes;
	std::list<std::pair<char *, std::string>> overwritten; /* newest first */
};

bool sim::is_captured(const CUevent_st &event)
{
	Lock lock;

	return event.graph && event.graph->is_open;
}

bool sim::is_capturing(cudaStream_t stream)
{
	return is_captured(*resolve(stream));
}

void sim::capture(cudaStream_t stream, Node node)
{
	Lock lock;

	resolve(stream)->graph->nodes.push_back(std::move(node));
}

void sim::restore_after_capture(cudaStream_t stream, const Access &access)
{
	char *bytes = backing(access.address);

	if (access.writes)
		stream->graph->overwritten.emplace_front(bytes, std::string(bytes, access.size));
}

cudaError_t cudaStreamBeginCapture(cudaStream_t stream, cudaStreamCaptureMode)
{
	sim::Lock lock;

	sim::resolve(stream)->graph = new CUgraph_st;
	return cudaSuccess;
}

cudaError_t cudaStreamEndCapture(cudaStream_t stream, cudaGraph_t *out)
{
	sim::Lock lock;
	cudaGraph_t graph = sim::resolve(stream)->graph;

	for (auto &[address, bytes] : graph->overwritten)
		bytes.copy(address, bytes.size());
	graph->overwritten.clear();
	graph->is_open = false;
	*out = graph;
	return cudaSuccess;
}

cudaError_t cudaStreamIsCapturing(cudaStream_t stream, cudaStreamCaptureStatus *status)
{
	*status = sim::is_capturing(stream) ? cudaStreamCaptureStatusActive
					    : cudaStreamCaptureStatusNone;
	return cudaSuccess;
}

cudaError_t cudaStreamGetCaptureInfo(cudaStream_t stream, cudaStreamCaptureStatus *status,
				     unsigned long long *id, cudaGraph_t *graph,
				     const cudaGraphNode_t **, const cudaGraphEdgeData **,
				     size_t *dependencies)
{
	if (id)
		*id = (uintptr_t)sim::resolve(stream)->graph;
	if (graph)
		*graph = sim::resolve(stream)->graph;
	if (dependencies)
		*dependencies = 0;
	return cudaStreamIsCapturing(stream, status);
}

cudaError_t cudaThreadExchangeStreamCaptureMode(cudaStreamCaptureMode *)
{
	return cudaSuccess;
}

cudaError_t cudaGraphGetNodes(cudaGraph_t graph, cudaGraphNode_t *, size_t *count)
{
	*count = graph->nodes.size();
	return cudaSuccess;
}

cudaError_t cudaGraphInstantiate(cudaGraphExec_t *out, cudaGraph_t graph, unsigned long long)
{
	*out = (cudaGraphExec_t)graph;
	return cudaSuccess;
}

cudaError_t cudaGraphInstantiateWithFlags(cudaGraphExec_t *out, cudaGraph_t graph,
					  unsigned long long flags)
{
	return cudaGraphInstantiate(out, graph, flags);
}

cudaError_t cudaGraphLaunch(cudaGraphExec_t graph, cudaStream_t stream)
{
	for (auto &node : ((cudaGraph_t)graph)->nodes)
		node(stream);
	return cudaSuccess;
}

cudaError_t cudaGraphDestroy(cudaGraph_t)
{
	return cudaSuccess;
}

cudaError_t cudaGraphExecDestroy(cudaGraphExec_t)
{
	return cudaSuccess;
}

cudaError_t cudaUserObjectCreate(cudaUserObject_t *out, void *object, cudaHostFn_t, unsigned,
				 unsigned)
{
	*out = (cudaUserObject_t)object;
	return cudaSuccess;
}

cudaError_t cudaUserObjectRelease(cudaUserObject_t, unsigned)
{
	return cudaSuccess;
}

cudaError_t cudaGraphRetainUserObject(cudaGraph_t, cudaUserObject_t, unsigned, unsigned)
{
	return cudaSuccess;
}

/* Streams and events. All streams are non-blocking, as PyTorch creates them. */
#pragma once

#include <chrono>

#include "device.hh"
#include "race.hh"

struct CUevent_st {
	int device = 0;
	sim::Clock clock;
	std::chrono::steady_clock::time_point time;
	cudaGraph_t graph = nullptr; /* of the latest capture */
};

/* A stream is the event that follows its latest operation. */
struct CUstream_st : CUevent_st {
	int priority = 0;
	bool is_default = false;
};

namespace sim
{
/* Replaces the handles that stand for the current device's default stream. */
cudaStream_t resolve(cudaStream_t stream);
/* Appends an operation to a stream, and reports its races. `name` is borrowed for ever. */
Operation append(cudaStream_t stream, const char *name, const Accesses &accesses);
/* Appends an operation that the caller computes at once. Blocks for NCCL calls on its memory. */
Operation begin_operation(cudaStream_t stream, const char *name, const Accesses &accesses);
/* Blocks until the event is complete. */
cudaError_t synchronise(const CUevent_st &event);
} // namespace sim

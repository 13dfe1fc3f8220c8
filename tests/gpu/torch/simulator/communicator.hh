/* NCCL's communicators. Creating one blocks, and calls are queued on streams. A call that a peer
 * never matches stays on its stream until any thread aborts the communicator.
 * nccl.h needs the CUDA toolkit, so the functions are declared without it, and omit unused trailing
 * parameters. */
#pragma once

#include <atomic>
#include <functional>
#include <string>

#include "stream.hh"

enum ncclResult_t { ncclSuccess, ncclInvalidArgument = 4, ncclInvalidUsage };

struct ncclComm {
	std::string id;
	int rank, size, device;
	std::map<std::string, long> sent = {}, received = {}; /* by channel; under the lock */
	int splits = 0;
	std::atomic<bool> aborted = false;
	std::atomic<int> unfinished = 0;
};

namespace sim
{
using Inputs = std::vector<std::string>; /* by rank */

struct Call {
	const char *name;
	std::string signature; /* must equal that of the peers */
	Access input, output;
	std::function<void(const Inputs &inputs, char *output)> combine;
	int to = -1, from = -1; /* a collective has neither */
};

ncclResult_t enqueue(ncclComm *comm, cudaStream_t stream, const Call &call);
} // namespace sim

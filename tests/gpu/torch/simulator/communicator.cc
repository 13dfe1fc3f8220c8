#include "communicator.hh"

#include <algorithm>
#include <climits>
#include <random>
#include <unistd.h>

#include "graph.hh"
#include "mailbox.hh"
#include "pending.hh"
#include "process.hh"

using std::to_string;

struct ncclUniqueId {
	char text[128];
};

/* The names of the messages of one call. */
struct Route {
	std::vector<std::string> outgoing, incoming;

	void send(const std::string &bytes) const
	{
		for (auto &name : outgoing)
			sim::mailbox_send(name, bytes);
		sim::mailbox_wake();
	}

	bool has_arrived() const
	{
		return std::ranges::all_of(incoming, sim::mailbox_has);
	}
};

static std::atomic<long> groups;
static thread_local long open_group, group_depth;

/* Messages of one kind between two ranks match in the order of their calls. */
static Route next_route(ncclComm *comm, const char *kind, int to = -1, int from = -1)
{
	sim::Lock lock;
	bool with_all = to < 0 && from < 0;
	Route route;
	auto next_name = [&](auto &counts, int sender, int receiver) {
		std::string channel = kind + ("." + to_string(sender) + "-" + to_string(receiver));

		return comm->id + "." + channel + "." + to_string(counts[channel]++);
	};

	for (int peer = 0; peer < comm->size; peer++) {
		if (with_all || peer == to)
			route.outgoing.push_back(next_name(comm->sent, comm->rank, peer));
		if (with_all || peer == from)
			route.incoming.push_back(next_name(comm->received, peer, comm->rank));
	}
	return route;
}

/* Blocks for the values of all ranks. Returns none after an abort. */
static sim::Inputs gather_now(ncclComm *comm, const std::string &own)
{
	Route route = next_route(comm, "setup");
	sim::Inputs values;

	route.send(own);
	sim::mailbox_wait([&] { return comm->aborted || route.has_arrived(); });
	if (!comm->aborted)
		for (auto &name : route.incoming)
			values.push_back(sim::mailbox_take(name));
	return values;
}

/* A mismatch consumes its message, so the call then waits for an abort. */
static bool finish_call(ncclComm *comm, const sim::Call &call, const Route &route)
{
	sim::Inputs inputs;

	if (!route.has_arrived())
		return comm->aborted;
	for (auto &name : route.incoming) {
		std::string message = sim::mailbox_take(name);
		std::string signature = message.substr(0, message.find('\n'));

		if (signature != call.signature) {
			sim::report("mismatched NCCL calls: " + call.signature + " and " +
				    signature);
			return comm->aborted;
		}
		inputs.push_back(message.substr(signature.size() + 1));
	}
	if (call.output.size > 0)
		call.combine(inputs, sim::backing(call.output.address));
	if (--comm->unfinished == 0)
		sim::mailbox_wake();
	return true;
}

ncclResult_t sim::enqueue(ncclComm *comm, cudaStream_t stream, const Call &call)
{
	for (auto &buffer : { call.input, call.output }) {
		if (buffer.size > 0 && device_of(buffer.address) != comm->device) {
			report(std::string(call.name) +
			       " got memory that is not on its communicator's device");
			return ncclInvalidArgument;
		}
	}
	if (is_capturing(stream)) {
		capture(stream, [=](auto on) { enqueue(comm, on, call); });
		return ncclSuccess;
	}
	const char *kind = call.to < 0 && call.from < 0 ? "collective" : "direct";
	Route route = next_route(comm, kind, call.to, call.from);
	long group = group_depth > 0 ? open_group : ++groups;
	auto start = [=] {
		std::string header = call.signature + "\n";

		if (!comm->aborted)
			route.send(header.append(backing(call.input.address), call.input.size));
	};
	auto finish = [=] { return finish_call(comm, call, route); };

	count("nccl_calls");
	comm->unfinished++;
	add_pending(stream, { call.name, call.input, call.output, group, start, finish });
	return ncclSuccess;
}

extern "C" {
ncclResult_t ncclGetUniqueId(ncclUniqueId *id)
{
	std::random_device random;

	*id = {};
	snprintf(id->text, sizeof(id->text), "%08x%08x", random(), random());
	return ncclSuccess;
}

ncclResult_t ncclCommInitRank(ncclComm **out, int size, ncclUniqueId id, int rank)
{
	char host[HOST_NAME_MAX + 1] = "";
	int device = sim::use_device();

	gethostname(host, sizeof(host));
	*out = new ncclComm{ id.text, rank, size, device };
	sim::count("communicators");
	auto gpus =
		gather_now(*out, "GPU " + to_string(sim::physical_device(device)) + " of " + host);
	for (auto &gpu : gpus) {
		if (std::ranges::count(gpus, gpu) > 1) {
			sim::report("two ranks of a communicator use " + gpu);
			return ncclInvalidUsage;
		}
	}
	return gpus.empty() ? ncclInvalidUsage : ncclSuccess;
}

ncclResult_t ncclCommInitRankConfig(ncclComm **out, int size, ncclUniqueId id, int rank)
{
	return ncclCommInitRank(out, size, id, rank);
}

ncclResult_t ncclCommInitRankScalable(ncclComm **out, int size, int rank, int, ncclUniqueId *ids)
{
	return ncclCommInitRank(out, size, ids[0], rank);
}

ncclResult_t ncclCommSplit(ncclComm *comm, int colour, int key, ncclComm **out)
{
	auto colours = gather_now(comm, to_string(colour));
	auto keys = gather_now(comm, to_string(key));
	std::string id = comm->id + "." + to_string(comm->splits++) + "_" + to_string(colour);

	*out = nullptr;
	if (comm->aborted)
		return ncclInvalidUsage;
	if (colour < 0)
		return ncclSuccess;
	*out = new ncclComm{ id, 0, 0, comm->device };
	sim::count("communicators");
	for (int peer = 0; peer < comm->size; peer++) {
		if (stoi(colours[peer]) != colour)
			continue;
		(*out)->size++;
		if (std::pair(stoi(keys[peer]), peer) < std::pair(key, comm->rank))
			(*out)->rank++;
	}
	return ncclSuccess;
}

ncclResult_t ncclCommFinalize(ncclComm *comm)
{
	sim::mailbox_wait([=] { return comm->unfinished == 0 || comm->aborted; });
	return ncclSuccess;
}

ncclResult_t ncclCommRevoke(ncclComm *comm)
{
	comm->aborted = true;
	sim::mailbox_wake();
	return ncclSuccess;
}

ncclResult_t ncclCommDestroy(ncclComm *comm)
{
	sim::count("closed");
	return ncclCommFinalize(comm);
}

ncclResult_t ncclCommAbort(ncclComm *comm)
{
	sim::count("closed");
	return ncclCommRevoke(comm);
}

ncclResult_t ncclCommCount(ncclComm *comm, int *size)
{
	*size = comm->size;
	return ncclSuccess;
}

ncclResult_t ncclCommUserRank(ncclComm *comm, int *rank)
{
	*rank = comm->rank;
	return ncclSuccess;
}

ncclResult_t ncclCommGetAsyncError(ncclComm *, ncclResult_t *error)
{
	*error = ncclSuccess;
	return ncclSuccess;
}

ncclResult_t ncclCommRegister(ncclComm *, void *memory, size_t, void **handle)
{
	*handle = memory;
	return ncclSuccess;
}

ncclResult_t ncclCommDeregister()
{
	return ncclSuccess;
}

ncclResult_t ncclGroupStart()
{
	if (group_depth++ == 0)
		open_group = ++groups;
	return ncclSuccess;
}

ncclResult_t ncclGroupEnd()
{
	group_depth--;
	return ncclSuccess;
}

const char *ncclGetLastError()
{
	return "see the lines that begin with 'simgpu:'";
}
}

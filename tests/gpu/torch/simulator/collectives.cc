/* NCCL's operations. Each rank receives the inputs of all ranks, and computes its own output. */
#include <bit>
#include <cmath>

#include "communicator.hh"

using sim::Inputs, sim::reading, sim::writing;

enum ncclRedOp_t : int { ncclSum, ncclProd, ncclMax, ncclMin, ncclAvg };

struct Bfloat16 {
	uint16_t bits;

	Bfloat16(float value)
	{
		auto wide = std::bit_cast<uint32_t>(value);

		/* Ties round to even. */
		bits = std::isnan(value) ? 0x7fc0 : (wide + 0x7fff + (wide >> 16 & 1)) >> 16;
	}

	operator float() const
	{
		return std::bit_cast<float>((uint32_t)bits << 16);
	}
};

template <class Number> static Number reduce_pair(ncclRedOp_t op, Number a, Number b)
{
	switch (op) {
	case ncclProd: return a * b;
	case ncclMax: return std::max(a, b);
	case ncclMin: return std::min(a, b);
	default: return a + b;
	}
}

template <class Stored, class Wide = Stored>
static void fold(const Inputs &inputs, size_t first, size_t count, ncclRedOp_t op, char *output)
{
	for (size_t i = 0; i < count; i++) {
		auto of_rank = [&](size_t rank) -> Wide {
			return ((const Stored *)inputs[rank].data())[first + i];
		};
		Wide result = of_rank(0);

		for (size_t rank = 1; rank < inputs.size(); rank++)
			result = reduce_pair(op, result, of_rank(rank));
		((Stored *)output)[i] = op == ncclAvg ? result / (Wide)inputs.size() : result;
	}
}

/* The order is that of ncclDataType_t. */
static const struct {
	const char *name;
	size_t size;
	decltype(&fold<float>) reduce;
} TYPES[] = {
	{ "int8", 1, fold<int8_t> },
	{ "uint8", 1, fold<uint8_t> },
	{ "int32", 4, fold<int32_t> },
	{ "uint32", 4, fold<uint32_t> },
	{ "int64", 8, fold<int64_t> },
	{ "uint64", 8, fold<uint64_t> },
	{ "float16", 2, fold<_Float16, float> },
	{ "float32", 4, fold<float> },
	{ "float64", 8, fold<double> },
	{ "bfloat16", 2, fold<Bfloat16, float> },
	{ "float8e4m3", 1, nullptr },
	{ "float8e5m2", 1, nullptr },
};

static void concatenate(const Inputs &inputs, char *output)
{
	for (auto &input : inputs)
		output += input.copy(output, input.size());
}

/* Returns a call with one block of input and output. Callers adjust these sizes. */
static sim::Call transfer(const char *name, const void *in, void *out, size_t count, int type)
{
	size_t size = count * TYPES[type].size;

	return { name, name + (" of " + std::to_string(size) + " bytes"), reading(in, size),
		 writing(out, size), concatenate };
}

/* Makes the call reduce the given block of the inputs. Returns false if that is not simulated. */
static bool set_reduction(sim::Call &call, int type, ncclRedOp_t op, int block = 0)
{
	static const char *const names[] = { "sum", "product", "maximum", "minimum", "average" };
	size_t count = call.output.size / TYPES[type].size;

	if (!TYPES[type].reduce || op > ncclAvg)
		return false;
	call.signature += std::string(" (") + TYPES[type].name + " " + names[op] + ")";
	call.combine = [=](auto &inputs, char *output) {
		TYPES[type].reduce(inputs, block * count, count, op, output);
	};
	return true;
}

static void set_receiver(sim::Call &call, const ncclComm *comm, int root)
{
	call.signature += " to rank " + std::to_string(root);
	if (comm->rank != root)
		call.output = {};
}

extern "C" {
ncclResult_t ncclAllReduce(const void *in, void *out, size_t count, int type, ncclRedOp_t op,
			   ncclComm *comm, cudaStream_t stream)
{
	sim::Call call = transfer(__func__, in, out, count, type);

	if (!set_reduction(call, type, op))
		return ncclInvalidArgument;
	return sim::enqueue(comm, stream, call);
}

ncclResult_t ncclReduce(const void *in, void *out, size_t count, int type, ncclRedOp_t op, int root,
			ncclComm *comm, cudaStream_t stream)
{
	sim::Call call = transfer(__func__, in, out, count, type);

	if (!set_reduction(call, type, op))
		return ncclInvalidArgument;
	set_receiver(call, comm, root);
	return sim::enqueue(comm, stream, call);
}

ncclResult_t ncclReduceScatter(const void *in, void *out, size_t count, int type, ncclRedOp_t op,
			       ncclComm *comm, cudaStream_t stream)
{
	sim::Call call = transfer(__func__, in, out, count, type);

	if (!set_reduction(call, type, op, comm->rank))
		return ncclInvalidArgument;
	call.input.size *= comm->size;
	return sim::enqueue(comm, stream, call);
}

ncclResult_t ncclBroadcast(const void *in, void *out, size_t count, int type, int root,
			   ncclComm *comm, cudaStream_t stream)
{
	sim::Call call = transfer(__func__, in, out, count, type);

	call.signature += " from rank " + std::to_string(root);
	if (comm->rank != root)
		call.input = {};
	else if (in == out)
		call.output = {};
	return sim::enqueue(comm, stream, call);
}

ncclResult_t ncclBcast(void *buffer, size_t count, int type, int root, ncclComm *comm,
		       cudaStream_t stream)
{
	return ncclBroadcast(buffer, buffer, count, type, root, comm, stream);
}

ncclResult_t ncclAllGather(const void *in, void *out, size_t count, int type, ncclComm *comm,
			   cudaStream_t stream)
{
	sim::Call call = transfer(__func__, in, out, count, type);

	call.output.size *= comm->size;
	return sim::enqueue(comm, stream, call);
}

ncclResult_t ncclGather(const void *in, void *out, size_t count, int type, int root, ncclComm *comm,
			cudaStream_t stream)
{
	sim::Call call = transfer(__func__, in, out, count, type);

	call.output.size *= comm->size;
	set_receiver(call, comm, root);
	return sim::enqueue(comm, stream, call);
}

ncclResult_t ncclAlltoAll(const void *in, void *out, size_t count, int type, ncclComm *comm,
			  cudaStream_t stream)
{
	sim::Call call = transfer(__func__, in, out, count * comm->size, type);
	size_t block = count * TYPES[type].size;

	call.combine = [=](auto &inputs, char *output) {
		for (auto &input : inputs)
			output += input.copy(output, block, comm->rank * block);
	};
	return sim::enqueue(comm, stream, call);
}

ncclResult_t ncclSend(const void *in, size_t count, int type, int peer, ncclComm *comm,
		      cudaStream_t stream)
{
	sim::Call call = transfer("ncclSend/ncclRecv", in, nullptr, count, type);

	call.output = {};
	call.to = peer;
	return sim::enqueue(comm, stream, call);
}

ncclResult_t ncclRecv(void *out, size_t count, int type, int peer, ncclComm *comm,
		      cudaStream_t stream)
{
	sim::Call call = transfer("ncclSend/ncclRecv", nullptr, out, count, type);

	call.input = {};
	call.from = peer;
	return sim::enqueue(comm, stream, call);
}

ncclResult_t ncclRedOpCreatePreMulSum()
{
	return ncclInvalidUsage;
}

/* These variants take a configuration as their last argument, which the simulator ignores. */
[[gnu::alias("ncclAllGather")]] decltype(ncclAllGather) ncclAllGatherConfig;
[[gnu::alias("ncclAllReduce")]] decltype(ncclAllReduce) ncclAllReduceConfig;
[[gnu::alias("ncclAlltoAll")]] decltype(ncclAlltoAll) ncclAlltoAllConfig;
[[gnu::alias("ncclBroadcast")]] decltype(ncclBroadcast) ncclBroadcastConfig;
[[gnu::alias("ncclGather")]] decltype(ncclGather) ncclGatherConfig;
[[gnu::alias("ncclReduce")]] decltype(ncclReduce) ncclReduceConfig;
[[gnu::alias("ncclReduceScatter")]] decltype(ncclReduceScatter) ncclReduceScatterConfig;
}

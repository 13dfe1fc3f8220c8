/* Computes ATen's CUDA operators with their CPU kernels, on the backing of the device memory.
 * Only this file depends on PyTorch, so it is a library of its own, loaded after PyTorch. */
#include <ATen/CPUGeneratorImpl.h>
#include <ATen/Context.h>
#include <ATen/EmptyTensor.h>
#include <ATen/core/dispatch/Dispatcher.h>
#include <ATen/ops/empty_strided.h>
#include <c10/core/CPUAllocator.h>
#include <c10/core/DeviceGuard.h>
#include <fnmatch.h>

#include "graph.hh"
#include "process.hh"

using at::Tensor, c10::DispatchKey, c10::IValue, c10::OperatorHandle, torch::jit::Stack;

static const c10::DispatchKeySet CPU(DispatchKey::CPU);
/* These operators launch no kernel, so they keep their CUDA implementation. */
static const char KEPT[] = "aten::@(view*|as_strided|_reshape_alias|unfold|empty|empty_strided|"
			   "resize_|set_|is_set_to|record_stream|_local_scalar_dense|"
			   "_efficientzerotensor|_fused_sdp_choice|_use_*|_nested_view*)";
/* These operators launch kernels, although they have no CUDA entry in the dispatcher. */
static const char ADDED[] = "aten::@(copy_|convolution|convolution_backward)";

static sim::Access extent(const Tensor &tensor, bool writes)
{
	size_t size = at::detail::computeStorageNbytes(tensor.sizes(), tensor.strides(),
						       tensor.itemsize());

	return { size > 0 ? (const char *)tensor.const_data_ptr() : nullptr, size, writes };
}

/* Returns a CPU tensor that shares the bytes of a CUDA tensor. */
static Tensor cpu_alias(const Tensor &tensor)
{
	at::DataPtr bytes(sim::backing(tensor.storage().data()), at::kCPU);
	c10::Storage storage({}, tensor.storage().nbytes(), std::move(bytes),
			     c10::GetCPUAllocator(), true);
	Tensor alias =
		at::detail::make_tensor<c10::TensorImpl>(std::move(storage), CPU, tensor.dtype());

	alias.unsafeGetTensorImpl()->set_sizes_and_strides(tensor.sizes(), tensor.strides(),
							   tensor.storage_offset());
	alias._set_conj(tensor.is_conj());
	alias._set_neg(tensor.is_neg());
	return alias;
}

static IValue map_tensors(const IValue &value, const std::function<Tensor(const Tensor &)> &change)
{
	if (value.isTensor() && value.toTensor().defined())
		return change(value.toTensor());
	if (!value.isList())
		return value;
	auto list = value.toList().copy();
	for (size_t i = 0; i < list.size(); i++)
		list.set(i, map_tensors(list.get(i), change));
	return list;
}

/* Advances a CUDA generator, and hashes its state into the seed for one CPU kernel. */
static uint64_t draw_seed(const IValue &given, c10::Device device)
{
	at::Generator generator = given.isGenerator()
					  ? given.toGenerator()
					  : at::globalContext().defaultGenerator(device);

	TORCH_CHECK(generator.device().is_cuda(),
		    "Expected a 'cuda' device type for generator but found 'cpu'");
	generator.set_offset(generator.get_offset() + 4);
	uint64_t state = generator.current_seed() * 0x9e3779b97f4a7c15 + generator.get_offset();
	return state * 0xbf58476d1ce4e5b9 >> 32;
}

/* One call of an operator. */
struct Launch {
	const OperatorHandle &op;
	const std::string &name = op.schema().name();
	/* The host waits if it needs a value or a shape from the device. */
	bool waits = op.hasTag(at::Tag::data_dependent_output) ||
		     (op.hasTag(at::Tag::dynamic_output_shape) && name != "aten::index");
	std::optional<c10::Device> device = {};
	cudaStream_t stream = nullptr;
	sim::Accesses accesses = {};
	std::vector<std::pair<Tensor, Tensor>> aliases = {}; /* of the CUDA operands */
	Stack arguments = {};				     /* for the CPU kernel */
	std::vector<Tensor> outputs = {};		     /* aliases of the results */

	Tensor operand(const Tensor &tensor, const c10::Argument &parameter, bool in_list);
	void pop_arguments(Stack &stack);
	Stack compute();
	Tensor store(const Tensor &to, const Tensor &from);
	Tensor result(const Tensor &computed);
	void push_results(Stack &stack, const Stack &results);
	sim::Node node() const;
};

/* CUDA operators accept CPU tensors only as indices and scalars. */
Tensor Launch::operand(const Tensor &tensor, const c10::Argument &parameter, bool in_list)
{
	bool writes = parameter.alias_info() && parameter.alias_info()->isWrite();
	bool is_index = in_list && parameter.name() == "indices";
	bool is_scalar = !in_list && !writes && tensor.dim() == 0;

	if (is_index && (tensor.scalar_type() == at::kBool || tensor.is_cpu()))
		waits = true;
	if (tensor.is_cpu() && (is_index || is_scalar))
		return tensor;
	if (!device)
		device = tensor.device();
	TORCH_CHECK(tensor.is_cuda() && (tensor.device() == device || name == "aten::copy_"),
		    "Expected all tensors to be on the same device, but argument ",
		    parameter.name(), " of ", name, " is on ", tensor.device());
	accesses.push_back(extent(tensor, writes));
	for (auto &[original, alias] : aliases)
		if (original.is_same(tensor))
			return alias;
	return aliases.emplace_back(tensor, cpu_alias(tensor)).second;
}

void Launch::pop_arguments(Stack &stack)
{
	const auto &parameters = op.schema().arguments();

	arguments = torch::jit::pop(stack, parameters.size());
	for (size_t i = 0; i < arguments.size(); i++) {
		IValue &value = arguments[i];

		if (value.isDevice()) {
			device = value.toDevice();
			value = c10::Device(at::kCPU);
		}
		value = map_tensors(value, [&](auto &tensor) {
			return operand(tensor, parameters[i], value.isList());
		});
	}
}

static Stack call_cpu_kernel(const OperatorHandle &op, Stack stack)
{
	auto widens = op.schema().argumentIndexWithName("half_to_float");

	if (widens && stack[*widens].toBool()) { /* only CUDA's softmax can do this */
		stack[0] = stack[0].toTensor().to(at::kFloat);
		stack[*widens] = false;
	}
	op.redispatchBoxed(CPU, &stack);
	return stack;
}

/* Random numbers depend only on the CUDA generator, and leave the CPU's unchanged. */
Stack Launch::compute()
{
	auto index = op.schema().argumentIndexWithName("generator");

	if (index)
		arguments[*index] =
			at::detail::createCPUGenerator(draw_seed(arguments[*index], *device));
	if (index || !op.hasTag(at::Tag::nondeterministic_seeded))
		return call_cpu_kernel(op, arguments);
	at::Generator generator = at::detail::getDefaultCPUGenerator();
	Tensor state = generator.get_state();
	generator.set_current_seed(draw_seed({}, *device));
	Stack results = call_cpu_kernel(op, arguments);
	generator.set_state(state);
	return results;
}

/* Copies a CPU tensor into new device memory, and returns the alias of that. */
Tensor Launch::store(const Tensor &to, const Tensor &from)
{
	accesses.push_back(extent(to, true));
	sim::begin_operation(stream, name.c_str(), { accesses.back() });
	return cpu_alias(to).copy_(from);
}

Tensor Launch::result(const Tensor &computed)
{
	for (auto &[original, alias] : aliases) {
		if (alias.is_same(computed)) {
			outputs.push_back(alias);
			return original;
		}
	}
	Tensor dense = computed.is_non_overlapping_and_dense() ? computed : computed.contiguous();
	Tensor tensor =
		at::empty_strided(dense.sizes(), dense.strides(), dense.options().device(*device));
	outputs.push_back(store(tensor, dense));
	return tensor;
}

void Launch::push_results(Stack &stack, const Stack &results)
{
	for (auto &[original, alias] : aliases) {
		if (original.sizes() != alias.sizes()) { /* the kernel resized an `out` argument */
			Tensor values = alias.clone();

			store(original.resize_(alias.sizes()), values);
		}
	}
	for (auto &value : results)
		stack.push_back(map_tensors(value, [&](auto &tensor) { return result(tensor); }));
}

/* Like a real graph, the node keeps addresses, and does not keep the CUDA tensors alive. */
sim::Node Launch::node() const
{
	return [op = op, accesses = accesses, arguments = arguments, outputs = outputs](auto on) {
		at::AutoDispatchBelowADInplaceOrView below_autograd;
		auto output = outputs.begin();

		sim::begin_operation(on, op.schema().name().c_str(), accesses);
		for (auto &value : call_cpu_kernel(op, arguments))
			map_tensors(value, [&](auto &tensor) { return (output++)->copy_(tensor); });
	};
}

/* Returns true if the CPU entry handles CUDA tensors, with other operators or cudaMemcpyAsync. */
static bool is_generic(const std::string &name, const Stack &stack)
{
	if (name != "aten::copy_")
		return name.starts_with("aten::_foreach_");
	auto arguments = torch::jit::last(stack, 3);
	return arguments[0].toTensor().is_cpu() || arguments[1].toTensor().is_cpu();
}

static void run_operator(const OperatorHandle &op, Stack *stack)
{
	if (is_generic(op.schema().name(), *stack))
		return op.redispatchBoxed(CPU, stack);
	at::AutoDispatchBelowADInplaceOrView below_autograd;
	Launch launch{ op };

	launch.pop_arguments(*stack);
	c10::DeviceGuard guard(launch.device.value());
	launch.device = guard.current_device();
	c10::Stream current = c10::impl::getDeviceGuardImpl(at::kCUDA)->getStream(*launch.device);
	launch.stream = (cudaStream_t)current.native_handle();

	sim::count("kernels");
	sim::begin_operation(launch.stream, launch.name.c_str(), launch.accesses);
	launch.push_results(*stack, launch.compute());
	if (sim::is_capturing(launch.stream))
		sim::capture(launch.stream, launch.node());
	if (launch.waits)
		cudaStreamSynchronize(launch.stream);
	int error = cudaGetLastError(); /* PyTorch checks this after every launch */
	TORCH_CHECK(error == cudaSuccess, "CUDA error ", error, " at ", launch.name);
}

static bool launches_kernels(const OperatorHandle &op)
{
	auto matches = [&](const char *pattern) {
		return fnmatch(pattern, op.schema().name().c_str(), FNM_EXTMATCH) == 0;
	};

	if (op.schema().overload_name().empty() && matches(ADDED))
		return true;
	return op.hasKernelForDispatchKey(DispatchKey::CUDA) && matches("aten::*") &&
	       !matches(KEPT);
}

/* Drops the dispatcher's warning about replaced kernels. */
struct NoWarnings : c10::WarningHandler {
	void process(const c10::Warning &) override
	{
	}
};

extern "C" void simgpu_replace_operators()
{
	static auto &registrations = *new std::vector<c10::RegistrationHandleRAII>;
	auto &dispatcher = c10::Dispatcher::singleton();
	auto kernel = c10::KernelFunction::makeFromBoxedFunction<run_operator>();
	NoWarnings quiet;
	c10::WarningUtils::WarningHandlerGuard guard(&quiet);

	for (auto &name : dispatcher.getAllOpNames())
		if (auto op = dispatcher.findSchema(name); op && launches_kernels(*op))
			registrations.push_back(dispatcher.registerImpl(
				name, DispatchKey::CUDA, kernel, {}, nullptr, "simgpu"));
}

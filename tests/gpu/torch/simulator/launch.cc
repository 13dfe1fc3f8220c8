/* Reports the launch of a compiled kernel, which means that operators.cc missed an operator. */
#include <vector>

#include "device.hh"
#include "process.hh"

static auto &kernel_names = *new std::vector<std::pair<const void *, const char *>>;

static cudaError_t refuse_kernel(const void *kernel)
{
	sim::Lock lock;
	std::string text = "cannot simulate the compiled kernel ";

	for (auto [function, name] : kernel_names)
		if (function == kernel)
			text += name;
	sim::report(text);
	return sim::fail(cudaErrorNoKernelImageForDevice);
}

cudaError_t cudaLaunchKernel(const void *kernel, dim3, dim3, void **, size_t, cudaStream_t)
{
	return refuse_kernel(kernel);
}

/* nvcc generates calls to these functions. Trailing parameters are omitted. */
extern "C" {
void *__cudaRegisterFatBinary(void *binary)
{
	return binary;
}

void __cudaRegisterFatBinaryEnd()
{
}

void __cudaUnregisterFatBinary()
{
}

void __cudaRegisterVar()
{
}

void __cudaRegisterFunction(void *, const void *function, char *, const char *name)
{
	sim::Lock lock;

	kernel_names.emplace_back(function, name);
}

cudaError_t __cudaPushCallConfiguration()
{
	return cudaSuccess;
}

cudaError_t __cudaPopCallConfiguration()
{
	return cudaSuccess;
}

cudaError_t __cudaGetKernel(const void **kernel, const void *function)
{
	*kernel = function;
	return cudaSuccess;
}

cudaError_t __cudaLaunchKernel(const void *kernel)
{
	return refuse_kernel(kernel);
}
}

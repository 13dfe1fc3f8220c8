/* Devices, their contexts, and the last error of each thread. */
#pragma once

#include <cuda_runtime_api.h>

namespace sim
{
constexpr int MAX_DEVICES = 8;

/* Returns this thread's device, and creates its context if it has none. */
int use_device();
/* Returns the index that the device would have without CUDA_VISIBLE_DEVICES. */
int physical_device(int device);
size_t device_bytes();
/* Saves the error for cudaGetLastError, and returns it. */
cudaError_t fail(cudaError_t error);
} // namespace sim

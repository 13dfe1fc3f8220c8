/* Layers that read sparse samples. */
#include "runtime/gpu/calls.h"
#include "runtime/gpu/reduce.hh"

/* A warp for each output of a row. */
KERNEL(sparse_linear)(struct sparse_linear_call s)
{
	uint32_t lane = threadIdx.x % WARP, warps = blockDim.x / WARP;
	uint64_t count = (uint64_t)s.count * s.outputs;

	for (uint64_t i = (uint64_t)blockIdx.x * warps + threadIdx.x / WARP; i < count;
	     i += (uint64_t)gridDim.x * warps) {
		uint32_t row = (uint32_t)(i / s.outputs), o = (uint32_t)(i % s.outputs);
		const float *weight = s.weight + (uint64_t)o * s.inputs;
		float sum = 0;

		for (uint32_t k = s.rows.start[row] + lane; k < s.rows.start[row + 1]; k += WARP)
			sum += s.rows.value[k] * weight[s.rows.index[k]];
		sum = warp_sum(sum) + (s.bias ? s.bias[o] : 0);
		if (lane == 0)
			s.out[i] = s.relu ? fmaxf(sum, 0) : sum;
	}
}

/* Columns of a row differ, so that its lanes never add to the same element. */
KERNEL(sparse_linear_backward)(struct sparse_linear_backward_call s)
{
	uint32_t lane = threadIdx.x % WARP, warps = blockDim.x / WARP;

	for (uint32_t o = blockIdx.x * warps + threadIdx.x / WARP; o < s.outputs;
	     o += gridDim.x * warps) {
		float *grad = s.grad + (uint64_t)o * s.inputs;

		for (uint32_t i = 0; i < s.count; i++) {
			float dout = s.dout[(uint64_t)i * s.outputs + o];

			for (uint32_t k = s.rows.start[i] + lane; k < s.rows.start[i + 1];
			     k += WARP)
				grad[s.rows.index[k]] += dout * s.rows.value[k];
			__syncwarp(~0u);
		}
	}
}

/* Factor on each embedding of the row, in addition to its value. */
static __device__ float bag_share(const struct device_rows *rows, uint32_t row, uint32_t mean)
{
	float sum = 0;

	if (!mean)
		return 1;
	for (uint32_t k = rows->start[row]; k < rows->start[row + 1]; k++)
		sum += rows->value[k];
	return sum != 0 ? 1 / sum : 0;
}

KERNEL(bag)(struct bag_call b)
{
	FOR_EACH(i, (uint64_t)b.count * b.width)
	{
		uint32_t row = (uint32_t)(i / b.width), j = (uint32_t)(i % b.width);
		float each = bag_share(&b.rows, row, b.mean), sum = 0;

		for (uint32_t k = b.rows.start[row]; k < b.rows.start[row + 1]; k++)
			sum += each * b.rows.value[k] *
			       b.weight[(uint64_t)b.rows.index[k] * b.width + j];
		b.out[i] = sum;
	}
}

KERNEL(bag_backward)(struct bag_backward_call b)
{
	FOR_EACH(j, b.width)
	{
		for (uint32_t i = 0; i < b.count; i++) {
			float dout =
				bag_share(&b.rows, i, b.mean) * b.dout[(uint64_t)i * b.width + j];

			for (uint32_t k = b.rows.start[i]; k < b.rows.start[i + 1]; k++)
				b.grad[(uint64_t)b.rows.index[k] * b.width + j] +=
					dout * b.rows.value[k];
		}
	}
}

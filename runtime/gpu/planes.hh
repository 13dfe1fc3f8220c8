/* Sums, copies and normalisation of whole planes. */
#include "runtime/gpu/calls.h"
#include "runtime/gpu/reduce.hh"

KERNEL(swap)(struct swap_call s)
{
	FOR_EACH(i, (uint64_t)s.rows * s.columns * s.inner)
	{
		uint32_t plane = (uint32_t)(i / s.inner), row = plane % s.rows;
		uint64_t from = (uint64_t)row * s.columns + plane / s.rows;
		float x = s.from[from * s.inner + i % s.inner];

		x += s.bias ? s.bias[row] : 0;
		s.to[i] = s.relu ? fmaxf(x, 0) : x;
	}
}

KERNEL(sum_planes)(struct sum_planes_call s)
{
	__shared__ float room[WARP];
	float sum = 0;

	for (uint32_t i = threadIdx.x; i < s.samples * s.inner; i += blockDim.x) {
		uint64_t plane = (uint64_t)(i / s.inner) * s.channels + blockIdx.x;

		sum += s.x[plane * s.inner + i % s.inner];
	}
	sum = block_sum(sum, room);
	if (threadIdx.x == 0)
		s.sum[blockIdx.x] = s.scale * sum;
}

KERNEL(spread)(struct spread_call s)
{
	FOR_EACH(i, s.count)
	s.to[i] = s.scale * s.from[i / s.inner];
}

KERNEL(plane_moments)(struct plane_moments_call p)
{
	__shared__ float room[WARP];
	const float *x = p.x + (uint64_t)blockIdx.x * p.planes.next;
	float mean = 0, squares = 0;

	for (uint32_t i = threadIdx.x; i < p.planes.count; i += blockDim.x)
		mean += x[(uint64_t)i * p.planes.step];
	mean = block_sum(mean, room) / (float)p.planes.count;
	for (uint32_t i = threadIdx.x; i < p.planes.count; i += blockDim.x) {
		float away = x[(uint64_t)i * p.planes.step] - mean;

		squares += away * away;
	}
	squares = block_sum(squares, room);
	if (threadIdx.x == 0) {
		p.moments[2 * (uint64_t)blockIdx.x] = mean;
		p.moments[2 * (uint64_t)blockIdx.x + 1] = squares;
	}
}

static __device__ float normalised(const device_norm &norm, float x)
{
	return norm.weight * norm.s * (x - norm.mean) + norm.bias;
}

KERNEL(plane_sums)(struct plane_sums_call p)
{
	__shared__ float room[WARP];
	uint64_t first = (uint64_t)blockIdx.x * p.planes.next;
	const device_norm norm = p.norm[blockIdx.x % p.norms];
	float sum = 0, product = 0;

	for (uint32_t i = threadIdx.x; i < p.planes.count; i += blockDim.x) {
		uint64_t at = first + (uint64_t)i * p.planes.step;
		float x = p.x[at], dy = p.relu && !(normalised(norm, x) > 0) ? 0 : p.dy[at];

		sum += dy;
		product += dy * (x - norm.mean);
	}
	sum = block_sum(sum, room);
	product = block_sum(product, room);
	if (threadIdx.x == 0) {
		p.sums[2 * (uint64_t)blockIdx.x] = sum;
		p.sums[2 * (uint64_t)blockIdx.x + 1] = product;
	}
}

KERNEL(plane_scale)(struct plane_scale_call p)
{
	FOR_EACH(i, p.count)
	{
		float y = normalised(p.norm[i / p.inner % p.norms], p.x[i]);

		p.y[i] = p.relu && y < 0 ? 0 : y;
	}
}

/* Without a fused product, a plane of one number gets a gradient of exactly 0. */
KERNEL(plane_backward)(struct plane_scale_call p)
{
	FOR_EACH(i, p.count)
	{
		const device_norm norm = p.norm[i / p.inner % p.norms];
		float x = p.x[i], dy = p.relu && !(normalised(norm, x) > 0) ? 0 : p.dy[i];

		p.y[i] = norm.s * (__fmul_rn(norm.weight, dy) - norm.r - norm.q * (x - norm.mean));
	}
}

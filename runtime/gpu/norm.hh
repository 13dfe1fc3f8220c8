/* Batch and group normalisation: from sums over planes to the scales of channels. The formulas are
 * in layer_batch_norm.c and layer_group_norm.c. */
#include "runtime/gpu/calls.h"
#include "runtime/gpu/reduce.hh"

/* Number of this thread's warp. */
static __device__ uint32_t warp_number()
{
	return blockIdx.x * (blockDim.x / WARP) + threadIdx.x / WARP;
}

/* Planes have equally many numbers: their squares add up, and so do those of the means. */
KERNEL(batch_moments)(struct batch_moments_call b)
{
	uint32_t lane = threadIdx.x % WARP, warps = gridDim.x * (blockDim.x / WARP);

	for (uint32_t c = warp_number(); c < b.channels; c += warps) {
		float mean = 0, variance = 0;

		for (uint32_t i = lane; i < b.samples; i += WARP)
			mean += b.moments[2 * ((uint64_t)i * b.channels + c)];
		mean = warp_sum(mean) / (float)b.samples;
		for (uint32_t i = lane; i < b.samples; i += WARP) {
			const float *plane = b.moments + 2 * ((uint64_t)i * b.channels + c);
			float away = plane[0] - mean;

			variance += plane[1] / (float)b.count + away * away;
		}
		variance = warp_sum(variance) / (float)b.samples;
		if (lane == 0) {
			b.mean[c] = b.samples ? mean : 0;
			b.variance[c] = b.samples ? variance : 0;
		}
	}
}

KERNEL(batch_norms)(struct batch_norms_call b)
{
	FOR_EACH(c, b.channels)
	b.norm[c] =
		device_norm{ b.mean[c], 1 / sqrtf(b.variance[c] + b.eps), b.weight[c], b.bias[c], 0,
			     0 };
}

KERNEL(sum_pairs)(struct sum_pairs_call s)
{
	uint32_t lane = threadIdx.x % WARP, warps = gridDim.x * (blockDim.x / WARP);

	for (uint32_t c = warp_number(); c < s.channels; c += warps) {
		float first = 0, second = 0;

		for (uint32_t i = lane; i < s.samples; i += WARP) {
			const float *pair = s.pairs + 2 * ((uint64_t)i * s.channels + c);

			first += pair[0];
			second += pair[1];
		}
		first = warp_sum(first);
		second = warp_sum(second);
		if (lane == 0) {
			s.first[(uint64_t)c * s.step] = first;
			s.second[(uint64_t)c * s.step] = second;
		}
	}
}

KERNEL(batch_gradients)(struct batch_gradients_call b)
{
	FOR_EACH(c, b.channels)
	{
		device_norm *norm = &b.norm[c];

		b.dbias[c] = b.own[2 * c];
		b.dweight[c] = b.own[2 * c + 1] * norm->s;
		b.drunning_mean[c] = b.share * (b.running_mean[c] - b.mean[c]);
		b.drunning_var[c] = b.share * (b.running_var[c] - b.variance[c] * b.unbiased);
		if (c == 0)
			*b.dbatches = -b.share;
		if (b.training) {
			norm->q = norm->weight * b.all[2 * c + 1] * norm->s * norm->s / b.numbers;
			norm->r = norm->weight * b.all[2 * c] / b.numbers;
		}
	}
}

KERNEL(group_norms)(struct group_norm_call g)
{
	float numbers = (float)((uint64_t)g.members * g.count);

	FOR_EACH(i, (uint64_t)g.groups * g.members)
	{
		const float *moments = g.moments + i / g.members * 2;
		uint32_t channel = (uint32_t)(i % g.channels);

		g.norm[i] = device_norm{ moments[0],
					 1 / sqrtf(moments[1] / numbers + g.eps),
					 g.weight[channel],
					 g.bias[channel],
					 0,
					 0 };
	}
}

/* A warp for each group. */
KERNEL(group_gradients)(struct group_norm_call g)
{
	uint32_t lane = threadIdx.x % WARP, warps = gridDim.x * (blockDim.x / WARP);
	float numbers = (float)((uint64_t)g.members * g.count);

	for (uint32_t group = warp_number(); group < g.groups; group += warps) {
		device_norm *norm = g.norm + (uint64_t)group * g.members;
		float *sums = g.sums + 2 * (uint64_t)group * g.members, sum = 0, product = 0;

		for (uint32_t i = lane; i < g.members; i += WARP) {
			sum += norm[i].weight * sums[2 * i];
			product += norm[i].weight * sums[2 * i + 1];
		}
		sum = warp_sum(sum);
		product = warp_sum(product);
		for (uint32_t i = lane; i < g.members; i += WARP) {
			norm[i].q = product * norm[i].s * norm[i].s / numbers;
			norm[i].r = sum / numbers;
			sums[2 * i + 1] *= norm[i].s;
		}
	}
}

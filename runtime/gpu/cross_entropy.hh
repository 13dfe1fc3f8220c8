/* Softmax cross-entropy -log softmax(z)[target] of each row, and its gradient. */
#include "runtime/gpu/array.hh"
#include "runtime/gpu/reduce.hh"

struct softmax {
	float most;    /* the largest logit */
	uint32_t best; /* its first index */
	float others;  /* the sum of exp(z - most) without it, which keeps small losses accurate */
};

/* Reads the row once (Milakov and Gimelshein, "Online normalizer calculation for softmax", 2018).
 * Indices pass through floats, which are exact up to 2^24. */
static __device__ softmax scan_logits(const float *z, uint32_t count, float *room)
{
	uint32_t first = threadIdx.x * QUAD;
	softmax own = { first < count ? z[first] : -INFINITY, first, 0 }, all;

	for (uint32_t i = first; i < count; i += blockDim.x * QUAD) {
		quad q = load4(floats(z), i, count - i);

		UNROLLED (j, QUAD) {
			float ratio = exponential(-fabsf(q.x[j] - own.most));

			if (i + j == first || i + j >= count)
				continue;
			if (q.x[j] > own.most)
				own = { q.x[j], i + j, (own.others + 1) * ratio };
			else
				own.others += ratio;
		}
	}
	all.most = block_max(own.most, room);
	all.best = (uint32_t)-block_max(own.most == all.most ? -(float)own.best : -0x1p24f, room);
	if (own.best != all.best && first < count)
		own.others = (own.others + 1) * exponential(own.most - all.most);
	all.others = block_sum(own.others, room);
	return all;
}

KERNEL(cross_entropy)(struct cross_entropy_call c)
{
	__shared__ float room[WARP];
	uint64_t first = (uint64_t)blockIdx.x * c.stride;

	if (c.targets[blockIdx.x] < 0) { /* the whole block returns, before any barrier */
		if (threadIdx.x == 0)
			c.loss[blockIdx.x] = c.correct[blockIdx.x] = 0;
		for (uint32_t i = threadIdx.x; c.gradients.at && i < c.outputs; i += blockDim.x)
			store(c.gradients, first + i, 0);
		return;
	}
	uint32_t target = (uint32_t)c.targets[blockIdx.x];
	const float *z = c.logits + first;
	float wanted = z[target]; /* read before a barrier, as gradients may overwrite it */
	softmax s = scan_logits(z, c.outputs, room);
	float scale = (c.weights ? c.scale * c.weights[target] : c.scale) / (1 + s.others);

	if (threadIdx.x == 0) {
		c.loss[blockIdx.x] = logf(1 + s.others) + (s.most - wanted);
		c.correct[blockIdx.x] = s.best == target;
	}
	if (!c.gradients.at)
		return;
	/* In reverse, because the end of the row is most likely to be still in the cache. */
	for (uint32_t round = (c.outputs - 1) / (blockDim.x * QUAD) + 1; round-- > 0;) {
		uint32_t i = (round * blockDim.x + threadIdx.x) * QUAD;

		if (i >= c.outputs)
			continue;
		quad q = load4(floats(z), i, c.outputs - i);

		UNROLLED (j, QUAD) {
			float share = exponential(q.x[j] - s.most);

			if (i + j == target)
				share = target == s.best ? -s.others : share - (1 + s.others);
			q.x[j] = scale * share;
		}
		store4(c.gradients, first + i, c.outputs - i, q);
	}
}

/* Each thread counts the targets in its share of the rows, and lists them after those of the
 * threads before it. */
KERNEL(find_targets)(struct find_targets_call c)
{
	__shared__ uint32_t counts[FIND_TARGETS_THREADS];
	uint32_t share = (c.rows + FIND_TARGETS_THREADS - 1) / FIND_TARGETS_THREADS;
	uint32_t begin = threadIdx.x * share, end = begin + share < c.rows ? begin + share : c.rows;
	uint32_t count = 0, next = 0;

	for (uint32_t i = begin; i < end; i++)
		count += !(c.all[i] < 0);
	counts[threadIdx.x] = count;
	__syncthreads();
	for (uint32_t i = 0; i < threadIdx.x; i++)
		next += counts[i];
	for (uint32_t i = begin; i < end; i++) {
		if (c.all[i] < 0)
			continue;
		c.found[next] = c.all[i];
		c.row[next++] = i;
	}
}

KERNEL(copy_rows)(struct copy_rows_call c)
{
	FOR_EACH (i, (uint64_t)c.rows * c.width) {
		uint64_t row = i / c.width, column = i % c.width;

		c.to[(c.to_row ? c.to_row[row] : row) * c.width + column] =
			c.from[(c.from_row ? c.from_row[row] : row) * c.width + column];
	}
}

KERNEL(score)(struct score_call c)
{
	__shared__ double room[SUM_THREADS];
	const float *x = blockIdx.x == SCORE_CORRECT ? c.correct : c.loss;
	bool weighs = blockIdx.x == SCORE_WEIGHTED;
	double sum = 0;

	for (uint32_t i = threadIdx.x; i < c.rows; i += SUM_THREADS)
		sum += (double)x[i] * (weighs ? (double)c.weights[(uint32_t)c.targets[i]] : 1);
	put_block_sum(sum, room, c.sums);
}

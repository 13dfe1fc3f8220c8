/* Matrix products: what cuBLAS leaves to do, and all of it for hosts without. */
#include "runtime/gpu/array.hh"

enum { TILE = PRODUCT_TILE, DEPTH = 8, SIDE = 16, EACH = TILE / SIDE };

/* Loads [TILE][DEPTH] of a matrix into shared memory; 0 outside of it. */
static __device__ void load_tile(float (*to)[TILE + 1], const float *from, uint64_t step,
				 uint64_t k_step, uint32_t first, uint32_t limit, uint32_t k_first,
				 uint32_t k_limit)
{
	for (uint32_t i = threadIdx.x; i < TILE * DEPTH; i += PRODUCT_THREADS) {
		/* consecutive threads read consecutive addresses */
		uint32_t k = k_step == 1 ? i % DEPTH : i / TILE,
			 at = k_step == 1 ? i / DEPTH : i % TILE;
		bool inside = first + at < limit && k_first + k < k_limit;

		to[k][at] = inside ? from[(first + at) * step + (k_first + k) * k_step] : 0;
	}
}

/* A block for each tile of C; each of its SIDE x SIDE threads has EACH x EACH elements. */
KERNEL(product)(struct product_call p)
{
	__shared__ float a[DEPTH][TILE + 1], b[DEPTH][TILE + 1];
	uint32_t row = blockIdx.y * TILE, column = blockIdx.x * TILE;
	uint32_t y = threadIdx.x / SIDE, x = threadIdx.x % SIDE;
	const float *left = p.a, *right = p.b;
	float *result = p.c;
	float sum[EACH][EACH] = {};

	if (p.c_table) {
		left = (const float *)p.a_table[blockIdx.z];
		right = (const float *)p.b_table[blockIdx.z];
		result = (float *)p.c_table[blockIdx.z];
	}
	for (uint32_t k = 0; k < p.k; k += DEPTH) {
		load_tile(a, left, p.a_row, p.a_column, row, p.m, k, p.k);
		load_tile(b, right, p.b_column, p.b_row, column, p.n, k, p.k);
		__syncthreads();
		for (int l = 0; l < DEPTH; l++)
			for (int i = 0; i < EACH; i++)
				for (int j = 0; j < EACH; j++)
					sum[i][j] += a[l][y + i * SIDE] * b[l][x + j * SIDE];
		__syncthreads();
	}
	for (int i = 0; i < EACH; i++)
		for (int j = 0; j < EACH; j++) {
			uint32_t at = row + y + i * SIDE, of = column + x + j * SIDE;
			float *c = result + at * p.c_row + of;

			if (at >= p.m || of >= p.n)
				continue;
			sum[i][j] += p.beta != 0 ? p.beta * *c : 0;
			sum[i][j] += p.bias ? p.bias[of] : 0;
			*c = p.relu ? fmaxf(sum[i][j], 0) : sum[i][j];
		}
}

KERNEL(round)(struct round_call r)
{
	for (uint64_t row = blockIdx.y; row < r.rows; row += gridDim.y) {
		const float *from = r.from + row * r.step;

		for (uint32_t i = blockIdx.x * blockDim.x + threadIdx.x; i < r.pairs;
		     i += gridDim.x * blockDim.x) {
			uint32_t first = 2 * i < r.count ? bfloat16(from[2 * i]) : 0;
			uint32_t second = 2 * i + 1 < r.count ? bfloat16(from[2 * i + 1]) : 0;

			r.to[row * r.pairs + i] = first | second << 16;
		}
	}
}

KERNEL(finish)(struct finish_call f)
{
	FOR_EACH(i, (uint64_t)f.rows * f.count)
	{
		uint64_t at = i / f.count * f.c_row + i % f.count;
		float x = load(f.c, at) + (f.bias ? f.bias[i % f.count] : 0);

		store(f.c, at, f.relu ? fmaxf(x, 0) : x);
	}
}

KERNEL(scale)(struct scale_call s)
{
	FOR_EACH (i, s.count)
		s.x[i] *= s.factor;
}

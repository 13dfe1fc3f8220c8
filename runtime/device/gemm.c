/*
 * Matrix products: choice of the orientation and the kernel, and division into parts for a thread
 * pool. All of this follows from the shape alone, except for the parts of our kernels, which do not
 * change the order of any sum.
 */

#include <stdint.h>

#include "lib/base/slice.h"
#include "runtime/device/cpu.h"
#include "runtime/device/gemm_part.h"
#include "runtime/device/kernels.h"
#include "runtime/device/openblas.h"
#include "runtime/device/stored.h"
#include "runtime/device/thread_pool.h"

/* Costs in multiplications: of transposing an element, and of reading it from the L3 cache. */
enum { LANES = 16, TURN = 10, READ = 8 };
enum { FEW = 4 };		  /* rows or columns below which transposing never pays */
enum { SMALLEST_PART = 1 << 18 }; /* multiplications that outweigh waking a thread */
/* Large products have several parts per thread, so that the others take over from a thread whose
 * core is busy. Each part reads and packs its operands again, which parts of this size outweigh. */
enum { LARGE_PART = 1 << 25, PARTS_PER_THREAD = 4 };

/* Approximate cost in multiplications: tiles are whole vectors wide, transposing has a cost per
 * element. */
static size_t cost(const struct gemm_part *part)
{
	size_t turned =
		(part->v_x == 1 ? 0 : part->x * part->k) + (part->c_x == 1 ? 0 : part->x * part->y);

	return part->y * slice_round_up(part->x, LANES) * part->k + TURN * turned;
}

/* V from B: rows of C are whole vectors. */
static struct gemm_part straight(const struct cpu_gemm *gemm)
{
	size_t lda = gemm->lda ? gemm->lda : gemm->ta ? gemm->m : gemm->k;
	size_t ldb = gemm->ldb ? gemm->ldb : gemm->tb ? gemm->k : gemm->n;

	return (struct gemm_part){
		.y = gemm->m,
		.x = gemm->n,
		.k = gemm->k,
		.s = gemm->a,
		.s_y = gemm->ta ? 1 : lda,
		.s_k = gemm->ta ? lda : 1,
		.v = gemm->b,
		.v_x = gemm->tb ? ldb : 1,
		.v_k = gemm->tb ? 1 : ldb,
		.c = gemm->c,
		.c_y = gemm->ldc ? gemm->ldc : gemm->n,
		.c_x = 1,
		.beta = gemm->beta,
		.bias = gemm->bias,
		.relu = gemm->relu,
		.stored = gemm->stored,
	};
}

/* The transposed product: V from A. */
static struct gemm_part gemm_turn(const struct gemm_part *part)
{
	struct gemm_part turned = *part;

	turned.y = part->x;
	turned.x = part->y;
	turned.s = part->v;
	turned.s_y = part->v_x;
	turned.s_k = part->v_k;
	turned.v = part->s;
	turned.v_x = part->s_y;
	turned.v_k = part->s_k;
	turned.c_y = part->c_x;
	turned.c_x = part->c_y;
	return turned;
}

/* A product divided among the threads of a pool. */
struct shared {
	const struct gemm_part *whole;
	size_t down, across; /* number of parts */
	void (*kernel)(const struct gemm_part *part);
};

static size_t gemm_cut(size_t count, size_t i, size_t n, size_t step)
{
	size_t at = slice_round_up(count * i / n, step);

	return at < count ? at : count;
}

static void run_part(void *arg, size_t chunk, size_t member)
{
	const struct shared *shared = arg;
	struct gemm_part part = *shared->whole;
	size_t down = chunk / shared->across, across = chunk % shared->across;
	size_t y = gemm_cut(part.y, down, shared->down, 1);
	size_t x = gemm_cut(part.x, across, shared->across, GEMM_COLUMNS);

	(void)member;
	part.y = gemm_cut(part.y, down + 1, shared->down, 1) - y;
	part.x = gemm_cut(part.x, across + 1, shared->across, GEMM_COLUMNS) - x;
	part.s += y * part.s_y;
	if (part.stored)
		part.stored_x = x;
	else
		part.v += x * part.v_x;
	part.c += y * part.c_y + x * part.c_x;
	if (part.bias)
		part.bias += part.c_x == 1 ? x : y;
	if (part.y > 0 && part.x > 0)
		shared->kernel(&part);
}

static size_t count_parts(const struct gemm_part *whole, size_t threads)
{
	size_t most = 1 + cost(whole) / SMALLEST_PART, each = cost(whole) / threads / LARGE_PART;

	if (threads == 1 || each < 2)
		return threads < most ? threads : most;
	return threads * (each < PARTS_PER_THREAD ? each : PARTS_PER_THREAD);
}

/* Chooses the division with the cheapest parts. */
static void gemm_share(struct shared *shared, size_t threads)
{
	size_t best = SIZE_MAX, parts = count_parts(shared->whole, threads);

	for (size_t across = 1; across <= parts; across++) {
		size_t down = slice_pieces(parts, across);
		struct gemm_part part = *shared->whole;
		size_t most;

		part.y = slice_pieces(part.y, down);
		part.x = slice_round_up(slice_pieces(part.x, across), GEMM_COLUMNS);
		most = cost(&part) + READ * (part.y + part.x) * part.k;
		most *= slice_pieces(down * across, parts);
		if (most < best) {
			best = most;
			shared->down = down;
			shared->across = across;
		}
	}
}

/* Parts that follow from the shape alone, as OpenBLAS may add up otherwise at the edges of another
 * division. Small ones employ many threads, but pack more: up to 32 are enough. */
static void share_alike(struct shared *shared)
{
	enum { SHORTEST_SIDE = 64, MOST_PARTS = 32 };
	size_t side = SHORTEST_SIDE;

	do {
		shared->down = slice_pieces(shared->whole->y, side);
		shared->across = slice_pieces(shared->whole->x, side);
		side *= 2;
	} while (shared->down * shared->across > MOST_PARTS);
}

/* A stored matrix of aligned floats needs no conversion, so every kernel can read it. */
static struct gemm_part unwrap(struct gemm_part part)
{
	const struct stored *stored = part.stored;

	if (stored && stored->type == STORED_F32 && (uintptr_t)stored->bytes % sizeof(float) == 0) {
		part.v = (const float *)(const void *)stored->bytes;
		part.stored = NULL;
	}
	return part;
}

void cpu_gemm(const struct cpu_gemm *gemm)
{
	struct gemm_part part = unwrap(straight(gemm)), turned = gemm_turn(&part);
	struct shared shared = {
		.whole = &part, .down = 1, .across = 1, .kernel = kernels()->gemm
	};
	size_t threads = thread_pool_threads(gemm->pool);

	if (gemm->m == 0 || gemm->n == 0)
		return;
	if (!gemm->alike && !part.stored && openblas_takes(gemm->m, gemm->n, gemm->k)) {
		shared.kernel = openblas_gemm;
		if (openblas_split_is_exact())
			gemm_share(&shared, threads);
		else
			share_alike(&shared);
		thread_pool_run(gemm->pool, shared.down * shared.across, run_part, &shared);
		return;
	}
	if (!part.stored && part.s_k == 1 && part.v_k == 1 && (part.y <= FEW || part.x <= FEW))
		shared.kernel = kernels()->dots;
	else if (!part.stored && gemm->n > 1 && cost(&turned) < cost(&part))
		part = turned; /* with n > 1, only one stride of C is 1 */
	gemm_share(&shared, threads);
	thread_pool_run(gemm->pool, shared.down * shared.across, run_part, &shared);
}

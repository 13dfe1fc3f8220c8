/*
 * Matrix products. A tile of the result stays in registers while rows of V are multiplied by single
 * elements of S. Tiles read V from packed panels of their width, which stay in the L2 cache, and S
 * from the L1 cache. Every sum is added in the order of k, in registers and then
 * block by block.
 */
#include "runtime/device/simd/simd.h"

#include <stdbool.h>

#include "runtime/device/gemm_part.h"
#include "runtime/device/stored.h"

/* Size of a tile: its sums, a row of V and an element of S fill the registers. */
enum { ROWS = WIDTH == 16 ? 14 : REGISTERS == 32 ? 12 : 6, COLUMNS = 2 * WIDTH };
_Static_assert(GEMM_COLUMNS % COLUMNS == 0, "parts consist of whole tiles");

/* Maximum steps of k per block, if those of S are contiguous or each on its own page, and maximum
 * floats of V: so that both stay in the L2 cache. */
enum { MOST_ADJOINING = 512, MOST_SCATTERED = 256, MOST_BLOCK = 1 << 17 };
enum { PACKED_ROWS = (ROWS + WIDTH - 1) / WIDTH * WIDTH };
enum { PACKED = 48 }; /* columns for which packing S pays */
/* Rows of tiles whose S is packed in one pass, and the floats between them. The extra line spreads
 * them over the cache's sets. */
enum { BAND = 128 / PACKED_ROWS, PACKED_STEP = MOST_SCATTERED * PACKED_ROWS + LINE };
_Static_assert(BAND *PACKED_STEP >= MOST_ADJOINING * PACKED_ROWS, "a transposed row of tiles fits");

/* Tall tiles always read S from packed rows, which need only one pointer. */
enum { PACKS = REGISTERS == 32 };
/* Most rows of a tile that reads S in place. On ARM, vec_element needs packed rows. */
enum { IN_PLACE = WIDTH == 16 ? 8 : PACKS ? 0 : ROWS };
enum { UNROLL = 4 }; /* steps for each line of S that is prefetched */

/* One block of k for one tile. */
struct tile {
	size_t k;
	const float *s, *v;
	const float *unpacked; /* S in place */
	const size_t *ahead;   /* [k / UNROLL]: offsets from there to prefetch */
	size_t s_y, s_k, v_k;
	float *panel; /* packed V: [k][COLUMNS] */
	bool reused;  /* further rows of tiles need the panel */
	float *c;
	size_t c_y, c_x;
	size_t rows, columns;
	float beta;
	const float *bias; /* starts with the tile; may be NULL */
	bool relu;
};

static inline size_t at_most(size_t x, size_t most)
{
	return x < most ? x : most;
}

/* Stores `count` contiguous elements of C from their sums. */
INLINE void end_vec(const struct tile *t, float *c, vec sum, const float *bias, size_t count)
{
	if (t->beta != 0)
		sum += vec_all(t->beta) * vec_load_part(c, count);
	if (bias)
		sum += vec_load_part(bias, count);
	if (t->relu)
		sum = vec_pick(sum < 0, (vec){ 0 }, sum);
	vec_store_part(c, sum, count);
}

static void end_rows(const struct tile *t, float (*sum)[COLUMNS])
{
	for (size_t i = 0; i < t->rows; i++)
		for (size_t j = 0; j < t->columns; j += WIDTH)
			end_vec(t, t->c + i * t->c_y + j, vec_load(sum[i] + j),
				t->bias ? t->bias + j : NULL, at_most(t->columns - j, WIDTH));
}

/* Stores a tile of a transposed C: its rows are columns of C. */
static void end_columns(const struct tile *t, float (*sum)[COLUMNS])
{
	for (size_t i = 0; i < t->rows; i += WIDTH)
		for (size_t j = 0; j < t->columns; j += WIDTH) {
			size_t rows = at_most(t->rows - i, WIDTH);
			size_t columns = at_most(t->columns - j, WIDTH);
			vec x[WIDTH];

			UNROLLED (r, WIDTH)
				x[r] = vec_load(sum[r < rows ? i + r : i] + j);
			vec_transpose(x);
			for (size_t r = 0; r < columns; r++)
				end_vec(t, t->c + (j + r) * t->c_x + i, x[r],
					t->bias ? t->bias + i : NULL, rows);
		}
}

INLINE void end(const struct tile *t, vec (*sum)[2], size_t rows, size_t vecs)
{
	_Alignas(64) float out[ROWS][COLUMNS];
	float *c = t->c;
	size_t c_y = t->c_y;

	if (t->c_x != 1 || t->columns != vecs * WIDTH) {
		UNROLLED (i, rows)
			UNROLLED (j, vecs)
				vec_store(out[i] + j * WIDTH, sum[i][j]);
		if (t->c_x == 1)
			end_rows(t, out);
		else
			end_columns(t, out);
		return;
	}
	if (t->beta != 0)
		UNROLLED (i, rows)
			UNROLLED (j, vecs)
				sum[i][j] += vec_all(t->beta) * vec_load(c + i * c_y + j * WIDTH);
	if (t->bias)
		UNROLLED (i, rows)
			UNROLLED (j, vecs)
				sum[i][j] += vec_load(t->bias + j * WIDTH);
	if (t->relu)
		UNROLLED (i, rows)
			UNROLLED (j, vecs)
				sum[i][j] = vec_pick(sum[i][j] < 0, (vec){ 0 }, sum[i][j]);
	UNROLLED (i, rows)
		UNROLLED (j, vecs)
			vec_store(c + i * c_y + j * WIDTH, sum[i][j]);
}

/* Adds the next step to the sums, and advances S and V. `adjoin`: the steps of S are contiguous,
 * else its rows; `copies`: reads V in place, and packs it into the panel if needed. */
INLINE void add_step(struct tile *t, vec (*sum)[2], size_t rows, size_t vecs, bool adjoin,
		     bool copies)
{
	bool packs = copies && (rows > IN_PLACE || t->reused);
	vec v[2];

	UNROLLED (j, vecs) {
		v[j] = vec_load((copies ? t->v : t->panel) + j * WIDTH);
		if (packs)
			vec_store(t->panel + j * WIDTH, v[j]);
	}
	for (size_t j = 0; packs && j < COLUMNS; j += LINE)
		prefetch(t->v + COLUMNS + j);
	UNROLLED (i, rows)
		UNROLLED (j, vecs)
			sum[i][j] = vec_add_product(sum[i][j], v[j], t->s, adjoin ? i * t->s_y : i,
						    i % 3 == 1);
	t->s += adjoin ? 1 : PACKS ? PACKED_ROWS : t->s_k;
	if (copies)
		t->v += t->v_k;
	t->panel += COLUMNS;
}

/* Prefetches are spread over the steps, because a burst stalls until most of it has arrived. */
INLINE void multiply(const struct tile *tile, size_t rows, size_t vecs, bool adjoin, bool copies)
{
	struct tile t = *tile;
	const float *c_end = t.c + (t.c_x == 1 ? rows * t.c_y : t.columns * t.c_x);
	vec sum[ROWS][2];

	if (adjoin && rows > IN_PLACE)
		__builtin_unreachable(); /* leaves these functions empty */
	UNROLLED (i, rows)
		UNROLLED (j, vecs)
			sum[i][j] = (vec){ 0 };
	for (size_t p = 0; p < t.k / UNROLL; p++) {
		prefetch(t.unpacked + t.ahead[p]);
		if (t.c < c_end) {
			for (size_t j = 0; j < COLUMNS; j += LINE)
				prefetch(t.c + j);
			t.c += t.c_x * t.c_y;
		}
		UNROLLED (i, UNROLL)
			add_step(&t, sum, rows, vecs, adjoin, copies);
	}
#pragma GCC unroll 1
	for (size_t p = 0; p < t.k % UNROLL; p++)
		add_step(&t, sum, rows, vecs, adjoin, copies);
	end(tile, sum, rows, vecs);
}

#define ROW_COUNTS_6(X)	 X(1) X(2) X(3) X(4) X(5) X(6)
#define ROW_COUNTS_12(X) ROW_COUNTS_6(X) X(7) X(8) X(9) X(10) X(11) X(12)
#if WIDTH == 16
#define ROW_COUNTS(X) ROW_COUNTS_12(X) X(13) X(14)
#elif REGISTERS == 32
#define ROW_COUNTS(X) ROW_COUNTS_12(X)
#else
#define ROW_COUNTS(X) ROW_COUNTS_6(X)
#endif

#define TILE_FUNCTION(rows, vecs, adjoin, copies)                              \
	static void tile_##rows##_##vecs##adjoin##copies(const struct tile *t) \
	{                                                                      \
		multiply(t, rows, vecs, adjoin, copies);                       \
	}
#define TILE_FUNCTIONS(n)         \
	TILE_FUNCTION(n, 1, 0, 0) \
	TILE_FUNCTION(n, 1, 1, 0) \
	TILE_FUNCTION(n, 2, 0, 0) \
	TILE_FUNCTION(n, 2, 0, 1) \
	TILE_FUNCTION(n, 2, 1, 0) \
	TILE_FUNCTION(n, 2, 1, 1)
ROW_COUNTS(TILE_FUNCTIONS)

typedef void tile_function(const struct tile *t);
/* [rows - 1][adjoin]; narrow tiles are one vector wide */
#define NARROW(n) { tile_##n##_100, tile_##n##_110 },
#define WIDE(n)	  { tile_##n##_200, tile_##n##_210 },
#define COPIES(n) { tile_##n##_201, tile_##n##_211 },
static tile_function *const narrow[ROWS][2] = { ROW_COUNTS(NARROW) };
static tile_function *const wide[ROWS][2] = { ROW_COUNTS(WIDE) };
static tile_function *const copying[ROWS][2] = { ROW_COUNTS(COPIES) };

/* to[k][COLUMNS] = from[k][columns], padded with zeros */
static void copy_panel(float *to, const float *from, size_t step, size_t columns, size_t k)
{
	size_t first = at_most(columns, WIDTH), second = columns - first;

	for (size_t p = 0; p < k; p++, from += step, to += COLUMNS) {
		vec_store(to, vec_load_part(from, first));
		vec_store(to + WIDTH, vec_load_part(from + (second ? WIDTH : 0), second));
	}
}

/* to[k][width] = the transpose of from[columns][k], padded with zeros */
static void turn_panel(float *to, size_t width, const float *from, size_t step, size_t columns,
		       size_t k)
{
	for (size_t p = 0; p < k; p += WIDTH)
		for (size_t j = 0; j < width; j += WIDTH) {
			size_t count = at_most(k - p, WIDTH);
			vec x[WIDTH];

			UNROLLED (r, WIDTH)
				if (j + r >= columns)
					x[r] = (vec){ 0 };
				else if (count == WIDTH)
					x[r] = vec_load(from + (j + r) * step + p);
				else
					x[r] = vec_load_part(from + (j + r) * step + p, count);
			vec_transpose(x);
			UNROLLED (r, WIDTH)
				if (r < count)
					vec_store(to + (p + r) * width + j, x[r]);
		}
}

/* Number of pieces of at most `most`. */
static size_t pieces(size_t count, size_t most)
{
	return count ? (count + most - 1) / most : 1;
}

/* Start of piece i of n. */
static size_t cut(size_t count, size_t i, size_t n)
{
	return count * i / n;
}

/* Columns [x, x + width) and steps [p, p + k) of V, with the steps of S and the result C. */
struct block {
	const struct gemm_part *part;
	size_t x, width, p, k;
	size_t rows;		      /* of a tile, at most */
	size_t ahead[MOST_ADJOINING]; /* shared among the first tiles of each row */
	bool first, last;	      /* the first and last block of the sums */
	float *panels;		      /* [width / COLUMNS, rounded up][k][COLUMNS] */
};

/* Packs the panels that no tile packs while reading. */
static void fill_panels(const struct block *b)
{
	const struct gemm_part *part = b->part;

	for (size_t j = 0; j < b->width; j += COLUMNS) {
		size_t columns = at_most(b->width - j, COLUMNS);
		const float *from = part->v + (b->x + j) * part->v_x + b->p * part->v_k;

		if (part->v_x != 1)
			turn_panel(b->panels + j * b->k, COLUMNS, from, part->v_x, columns, b->k);
		else if (columns < COLUMNS)
			copy_panel(b->panels + j * b->k, from, part->v_k, columns, b->k);
	}
}

/* Converts and packs a stored V whose rows run along k. */
static void widen_turned(const struct block *b)
{
	enum { STEP = MOST_ADJOINING + LINE }; /* spreads the rows over the cache's sets */
	_Alignas(64) float rows[COLUMNS * STEP];
	size_t x = b->part->stored_x + b->x;

	for (size_t j = 0; j < b->width; j += COLUMNS) {
		size_t columns = at_most(b->width - j, COLUMNS);

		for (size_t i = 0; i < columns; i++)
			KERNEL(widen)(rows + i * STEP, b->part->stored, x + j + i, b->p, b->k);
		turn_panel(b->panels + j * b->k, COLUMNS, rows, STEP, columns, b->k);
	}
}

/* Converts and packs a stored V whose rows run along x, a few rows at a time. */
static void widen_straight(const struct block *b)
{
	enum { PIECE = 16 * COLUMNS, STEP = PIECE + LINE, STEPS = 8 };
	_Alignas(64) float rows[STEPS * STEP];
	size_t x = b->part->stored_x + b->x;

	for (size_t p = 0; p < b->k; p += STEPS)
		for (size_t at = 0; at < b->width; at += PIECE) {
			size_t count = at_most(b->width - at, PIECE), k = at_most(b->k - p, STEPS);

			for (size_t i = 0; i < k; i++)
				KERNEL(widen)
			(rows + i * STEP, b->part->stored, b->p + p + i, x + at, count);
			for (size_t j = 0; j < count; j += COLUMNS)
				copy_panel(b->panels + (at + j) * b->k + p * COLUMNS, rows + j,
					   STEP, at_most(count - j, COLUMNS), k);
		}
}

/* Packs S for rows [y[0], y[count]) if its steps are apart, as to[count][PACKED_STEP]. In place,
 * each step would be a cache line of its own, of which few find room in the L1 cache. Vectors may
 * reach into the next steps, but not beyond S. */
static void pack_band(const struct block *b, const size_t *y, size_t count, float *to)
{
	enum { AHEAD = 12 }; /* steps */
	size_t s_k = b->part->s_k, whole = b->k - at_most(b->k, PACKED_ROWS / s_k + 1), p = 0;
	const float *from = b->part->s + b->p * s_k;

	for (; p < whole; p++, from += s_k, to += PACKED_ROWS) {
		for (size_t i = y[0]; i < y[count] + LINE; i += LINE)
			__builtin_prefetch(from + AHEAD * s_k + i);
		for (size_t i = 0; i < count; i++)
			for (size_t j = 0; j < PACKED_ROWS; j += WIDTH)
				vec_store(to + i * PACKED_STEP + j, vec_load(from + y[i] + j));
	}
	for (; p < b->k; p++, from += s_k, to += PACKED_ROWS)
		for (size_t i = 0; i < count; i++)
			memcpy(to + i * PACKED_STEP, from + y[i], (y[i + 1] - y[i]) * sizeof(*to));
}

/* Lists the lines of S in the next row of tiles, or in the same row of the next band. */
static void plan_prefetch(struct block *b)
{
	const struct gemm_part *part = b->part;

	for (size_t i = 0; i < b->k; i++)
		b->ahead[i] = part->s_k != 1 ? i * part->s_k + (BAND + 1) * ROWS
					     : (ROWS + i % ROWS) * part->s_y +
						       at_most(i / ROWS * LINE, b->k - 1);
}

/* Computes rows [y, y + t->rows) of C; the caller has set the tile's S and its other members. */
static void run_row(const struct block *b, struct tile *t, size_t y)
{
	const struct gemm_part *part = b->part;
	bool adjoin = t->s_k == 1, direct = y == 0 && part->v_x == 1 && !part->stored;

	for (size_t j = 0; j < b->width; j += COLUMNS) {
		size_t x = b->x + j;

		t->panel = b->panels + j * b->k;
		t->columns = at_most(b->width - j, COLUMNS);
		t->c = part->c + y * part->c_y + x * part->c_x;
		t->bias = part->bias && b->last ? part->bias + (part->c_x == 1 ? x : y) : NULL;
		t->v = direct ? part->v + x + b->p * part->v_k : NULL;
		t->ahead = b->ahead + at_most(j / COLUMNS, UNROLL - 1) * (b->k / UNROLL);
		if (t->columns <= WIDTH)
			narrow[t->rows - 1][adjoin](t);
		else if (direct && t->columns == COLUMNS)
			copying[t->rows - 1][adjoin](t);
		else
			wide[t->rows - 1][adjoin](t);
	}
}

/* Computes `count` rows of tiles, of which the i-th has rows [y[i], y[i + 1]) of C. */
static void run_band(const struct block *b, const size_t *y, size_t count)
{
	_Alignas(64) float packed[BAND * PACKED_STEP];
	const struct gemm_part *part = b->part;
	bool turns = b->rows > IN_PLACE && part->s_k == 1;
	bool packs = part->s_k != 1 && (PACKS || b->width >= PACKED);
	struct tile t = { .k = b->k,
			  .s_y = part->s_y,
			  .s_k = turns || packs ? PACKED_ROWS : part->s_k,
			  .v_k = part->v_k,
			  .reused = part->y > b->rows,
			  .c_y = part->c_y,
			  .c_x = part->c_x,
			  .beta = b->first ? part->beta : 1,
			  .relu = part->relu && b->last };

	if (packs)
		pack_band(b, y, count, packed);
	for (size_t i = 0; i < count; i++) {
		const float *s = part->s + y[i] * part->s_y + b->p * part->s_k;

		t.rows = y[i + 1] - y[i];
		t.unpacked = s;
		t.s = turns ? packed : packs ? packed + i * PACKED_STEP : s;
		if (turns)
			turn_panel(packed, PACKED_ROWS, s, part->s_y, t.rows, t.k);
		run_row(b, &t, y[i]);
	}
}

static void run_block(const struct block *b)
{
	const struct gemm_part *part = b->part;
	size_t count = pieces(part->y, b->rows), y[BAND + 1];

	if (!part->stored)
		fill_panels(b);
	else if (part->v_k == 1 && part->stored->columns == part->k)
		widen_turned(b);
	else
		widen_straight(b);
	for (size_t first = 0; first < count; first += BAND) {
		size_t band = at_most(count - first, BAND);

		for (size_t i = 0; i <= band; i++)
			y[i] = cut(part->y, first + i, count);
		run_band(b, y, band);
	}
}

void KERNEL(gemm)(const struct gemm_part *part)
{
	_Alignas(64) float panels[MOST_BLOCK];
	size_t count = pieces(part->k, part->s_k == 1 ? MOST_ADJOINING : MOST_SCATTERED);
	size_t most = MOST_BLOCK / (pieces(part->k, count) * COLUMNS) * COLUMNS;
	struct block b = { .part = part, .panels = panels, .rows = ROWS };

	if (IN_PLACE > 0 && part->s_k == 1 && (part->y <= IN_PLACE || part->x <= 2 * COLUMNS))
		b.rows = IN_PLACE; /* transposing S would not pay */
	most = pieces(pieces(part->x, COLUMNS), pieces(part->x, most)) * COLUMNS;
	for (b.x = 0; b.x < part->x; b.x += b.width) {
		b.width = at_most(part->x - b.x, most);
		for (size_t i = 0; i < count; i++) {
			b.p = cut(part->k, i, count);
			b.k = cut(part->k, i + 1, count) - b.p;
			b.first = i == 0;
			b.last = i == count - 1;
			if (part->y > b.rows && part->x > 2 * COLUMNS)
				plan_prefetch(&b);
			run_block(&b);
		}
	}
}

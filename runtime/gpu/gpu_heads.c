/*
 * Attention as batched GEMMs with softmax kernels between them. Memory traffic for the scores
 * limits its speed, so causal attention works in strips that stop at the diagonal, and with bf16
 * the scores have 16 bits. They are float16, because bfloat16 would round a score of 30 by up to
 * 0.06. The GEMMs address each head in place, through tables of pointers.
 */
#include "runtime/gpu/gpu_heads.h"

#include <assert.h>
#include <math.h>

#include "lib/base/numbers.h"
#include "lib/base/slice.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_blas.h"

/* Queries and keys are multiplied by this before they become float16, so that q k^T overflows only
 * above 1e6. */
#define FLOAT16_SCALE 0.25f

/* Operands of the GEMMs. Each strip starts at its own row, except in the first three. */
enum view {
	KEYS,
	VALUES,
	SCORE_KEYS,    /* float16 with bf16; otherwise KEYS */
	SCORE_QUERIES, /* likewise */
	QUERIES,
	OUTPUTS, /* y in the forward pass, and dy in the backward pass */
	D_QUERIES,
	D_KEYS,
	D_VALUES,
	P,	    /* scores, then probabilities, then the gradient of the scores */
	P_DIAGONAL, /* the same, but each strip also starts at its own column */
	D_P,
	VIEWS
};
static_assert((int)VIEWS == (int)ATTENTION_VIEWS, "the kernel fills a table for each view");

/* A forward or backward pass. */
struct pass {
	struct gpu *gpu;
	const struct gpu_heads *h;
	size_t positions, width; /* padded */
	enum gpu_type type, score_type, gradient_type;
	/* The caller's tensors or padded copies, and temporary arrays. */
	void *qkv, *y, *dqkv, *qk, *p, *dp, *table;
	size_t temp_bytes;

	/* The current group and band. `keys` excludes those that none of its queries attend to. */
	size_t head, heads, query, queries, keys, strips;
	struct gpu_matrices view[VIEWS];
};

static size_t padded(size_t count)
{
	return slice_round_up(count, ATTENTION_ALIGN);
}

static size_t bytes_of(enum gpu_type type)
{
	return type == GPU_TYPE_FLOAT32 ? 4 : 2;
}

/* Size of one query's scores. */
static size_t row_bytes(const struct gpu_heads *h)
{
	return padded(h->positions) * (h->bf16 ? 2 : 4);
}

void gpu_heads_plan(struct gpu_heads *h, bool forward_only)
{
	/* Narrower strips skip more masked scores, but read the keys and values more often. */
	enum { STRIP = 256, LONG_BAND = 512, GROUP_BYTES = 512 << 20 };
	/* The other activations of a transformer block take about this much per channel. */
	enum { KEPT_PER_CHANNEL = 64 };
	size_t positions = padded(h->positions), group;
	bool affordable = row_bytes(h) <= KEPT_PER_CHANNEL * h->width;
	bool whole =
		positions <= LONG_BAND || (affordable && positions * row_bytes(h) <= GROUP_BYTES);

	h->keeps = affordable && whole && !forward_only;
	h->band = whole ? positions : LONG_BAND;
	h->strip = whole && h->causal ? numbers_min(STRIP, positions) : h->band;
	group = numbers_min(GROUP_BYTES / (h->band * row_bytes(h)), GPU_BATCH_MOST);
	h->group = group > 0 ? group : 1;
}

/* Takes memory from h->temp, which is NULL if only its size is wanted. */
static void *take(struct pass *pass, size_t bytes)
{
	enum { ALIGN = 256 };
	void *at = (void *)((uintptr_t)pass->h->temp + pass->temp_bytes);

	pass->temp_bytes += slice_round_up(bytes, ALIGN);
	return at;
}

/* `y`: h->y or h->dy. */
static struct pass pass_of(struct gpu *gpu, const struct gpu_heads *h, void *y)
{
	struct pass pass = { .gpu = gpu,
			     .h = h,
			     .positions = padded(h->positions),
			     .width = padded(h->width),
			     .type = h->bf16 ? GPU_TYPE_BF16 : GPU_TYPE_FLOAT32,
			     .score_type = h->bf16 ? GPU_TYPE_FLOAT16 : GPU_TYPE_FLOAT32 };
	bool pads = pass.positions != h->positions || pass.width != h->width;
	size_t count = h->samples * pass.positions * h->heads * pass.width;
	size_t bytes = count * bytes_of(pass.type),
	       group = numbers_min(h->group, h->samples * h->heads);
	size_t strips = slice_pieces(h->band, h->strip);

	/* The gradients of keys and values accumulate over bands. */
	pass.gradient_type = h->band < pass.positions ? GPU_TYPE_FLOAT32 : pass.type;
	pass.qkv = pads ? take(&pass, 3 * bytes) : h->qkv;
	pass.y = pads ? take(&pass, bytes) : y;
	pass.dqkv = pads || pass.gradient_type != pass.type
			    ? take(&pass, 3 * count * bytes_of(pass.gradient_type))
			    : h->dqkv;
	pass.qk = h->bf16 ? take(&pass, 2 * bytes) : pass.qkv;
	pass.p = h->keeps ? h->kept : take(&pass, group * h->band * row_bytes(h));
	pass.dp = take(&pass, group * h->band * row_bytes(h));
	pass.table = take(&pass, VIEWS * strips * group * sizeof(uint64_t));
	return pass;
}

size_t gpu_heads_kept_bytes(const struct gpu_heads *h)
{
	return h->keeps ? h->samples * h->heads * h->band * row_bytes(h) : 0;
}

size_t gpu_heads_temp_bytes(const struct gpu_heads *h)
{
	return pass_of(NULL, h, NULL).temp_bytes;
}

size_t gpu_heads_most_temp_bytes(const struct gpu_heads *h)
{
	struct gpu_heads shorter = *h;
	size_t most = gpu_heads_temp_bytes(h);

	/* For a given padded length, the lengths that require padding need the most. */
	for (size_t end = ATTENTION_ALIGN; end <= padded(h->positions); end += ATTENTION_ALIGN) {
		size_t bytes;

		shorter.positions = end - 1;
		gpu_heads_plan(&shorter, !h->keeps);
		bytes = gpu_heads_temp_bytes(&shorter);
		most = bytes > most ? bytes : most;
	}
	return most;
}

/* Copies one of the caller's tensors to the pass's padded array, or back, unless they are the same.
 */
static void pad(const struct pass *pass, void *tensor, void *array, size_t parts, bool back)
{
	const struct gpu_heads *h = pass->h;
	enum gpu_type type = array == pass->dqkv ? pass->gradient_type : pass->type;
	struct attention_array outer = { { tensor, h->bf16 },
					 (uint32_t)h->positions,
					 (uint32_t)h->width };
	struct attention_array inner = { { array, type == GPU_TYPE_BF16 },
					 (uint32_t)pass->positions,
					 (uint32_t)pass->width };

	if (tensor != array)
		gpu_launch_each(
			pass->gpu, GPU_attention_pad,
			h->samples * pass->positions * parts * h->heads * pass->width,
			&(struct attention_pad_call){ .to = back ? outer : inner,
						      .from = back ? inner : outer,
						      .samples = (uint32_t)h->samples,
						      .vectors = (uint32_t)(parts * h->heads) });
}

static void convert_queries_and_keys(const struct pass *pass)
{
	size_t rows = pass->h->samples * pass->positions, width = pass->h->heads * pass->width;

	if (pass->h->bf16)
		gpu_launch_each(pass->gpu, GPU_attention_float16,
				rows * 2 * width / ATTENTION_ALIGN,
				&(struct attention_float16_call){ .to = pass->qk,
								  .qkv = pass->qkv,
								  .rows = (uint32_t)rows,
								  .width = (uint32_t)width,
								  .scale = FLOAT16_SCALE });
}

/* A view of array[samples][positions][parts][heads][width]. */
static struct attention_view view_vectors(struct pass *pass, enum view which, const void *array,
					  enum gpu_type type, size_t part, size_t parts)
{
	bool keys = which <= SCORE_KEYS, from_query = !keys && which != D_KEYS && which != D_VALUES;
	size_t head = pass->width * bytes_of(type), row = parts * pass->h->heads * head;

	pass->view[which] = (struct gpu_matrices){ .type = type, .step = row / bytes_of(type) };
	return (struct attention_view){ .at = (uintptr_t)array + part * pass->h->heads * head +
					      (from_query ? pass->query * row : 0),
					.per_sample = pass->positions * row,
					.per_head = head,
					.per_strip = keys ? 0 : pass->h->strip * row };
}

/* A view of array[heads][queries][positions], which starts with the current group. */
static struct attention_view view_scores(struct pass *pass, enum view which, const void *array)
{
	size_t row = row_bytes(pass->h), head = pass->queries * row;
	size_t column = which == P_DIAGONAL ? bytes_of(pass->type) : 0;

	pass->view[which] = (struct gpu_matrices){ .type = pass->type, .step = pass->positions };
	return (struct attention_view){ .at = (uintptr_t)array - pass->head * head,
					.per_sample = pass->h->heads * head,
					.per_head = head,
					.per_strip = pass->h->strip * (row + column) };
}

static void fill_table(struct pass *pass)
{
	size_t qk_parts = pass->h->bf16 ? 2 : 3;
	struct attention_pointers_call call = { .table = pass->table,
						.strips = (uint32_t)pass->strips,
						.first = (uint32_t)pass->head,
						.count = (uint32_t)pass->heads,
						.heads = (uint32_t)pass->h->heads };
	const struct {
		const void *array;
		enum gpu_type type;
		size_t part, parts;
	} vectors[P] = {
		[QUERIES] = { pass->qkv, pass->type, 0, 3 },
		[KEYS] = { pass->qkv, pass->type, 1, 3 },
		[VALUES] = { pass->qkv, pass->type, 2, 3 },
		[SCORE_QUERIES] = { pass->qk, pass->score_type, 0, qk_parts },
		[SCORE_KEYS] = { pass->qk, pass->score_type, 1, qk_parts },
		[OUTPUTS] = { pass->y, pass->type, 0, 1 },
		[D_QUERIES] = { pass->dqkv, pass->gradient_type, 0, 3 },
		[D_KEYS] = { pass->dqkv, pass->gradient_type, 1, 3 },
		[D_VALUES] = { pass->dqkv, pass->gradient_type, 2, 3 },
	};

	for (enum view i = 0; i < P; i++)
		call.view[i] = view_vectors(pass, i, vectors[i].array, vectors[i].type,
					    vectors[i].part, vectors[i].parts);
	for (enum view i = P; i < VIEWS; i++)
		call.view[i] = view_scores(pass, i, i == D_P ? pass->dp : pass->p);
	gpu_launch_each(pass->gpu, GPU_attention_pointers, pass->strips * pass->heads, &call);
}

static struct gpu_matrices matrices(const struct pass *pass, enum view which, size_t strip)
{
	struct gpu_matrices view = pass->view[which];

	view.table = (void **)pass->table + (which * pass->strips + strip) * pass->heads;
	return view;
}

/* The GEMM for one strip of queries, with m set to their number and n to that of their keys. */
static struct gpu_batch strip_of(const struct pass *pass, size_t strip, enum view a, enum view b,
				 enum view c)
{
	size_t first = strip * pass->h->strip,
	       queries = numbers_min(pass->h->strip, pass->queries - first);

	return (struct gpu_batch){ .count = pass->heads,
				   .m = queries,
				   .n = pass->keys - (pass->queries - first - queries),
				   .a = matrices(pass, a, strip),
				   .b = matrices(pass, b, strip),
				   .c = matrices(pass, c, strip) };
}

/* scores = queries keys^T */
static void multiply_pairs(const struct pass *pass, enum view scores, enum view queries,
			   enum view keys)
{
	for (size_t i = 0; i < pass->strips; i++) {
		struct gpu_batch batch = strip_of(pass, i, queries, keys, scores);

		batch.tb = true;
		batch.k = pass->width;
		batch.c.type = batch.a.type;
		gpu_gemm_batch(pass->gpu, &batch);
	}
}

/* out = P in */
static void sum_over_keys(const struct pass *pass, enum view out, enum view in)
{
	for (size_t i = 0; i < pass->strips; i++) {
		struct gpu_batch batch = strip_of(pass, i, P, in, out);

		batch.k = batch.n;
		batch.n = pass->width;
		gpu_gemm_batch(pass->gpu, &batch);
	}
}

/* out = P^T in, in strips of keys, each with the queries from its diagonal on. The last band runs
 * first and covers all keys; the others add to it. */
static void sum_over_queries(const struct pass *pass, enum view out, enum view in)
{
	for (size_t i = 0; i < pass->strips; i++) {
		struct gpu_batch batch = strip_of(pass, i, P_DIAGONAL, in, out);
		size_t first = i * pass->h->strip;

		batch.ta = true;
		batch.m = batch.n - first;
		batch.n = pass->width;
		batch.k = pass->queries - first;
		batch.beta = pass->query + pass->queries < pass->positions ? 1 : 0;
		gpu_gemm_batch(pass->gpu, &batch);
	}
}

static void softmax(const struct pass *pass, enum gpu_kernel kernel)
{
	enum { ROWS = ATTENTION_THREADS / 32 };
	const struct gpu_heads *h = pass->h;
	uint32_t grid[] = { (uint32_t)((pass->heads * pass->queries + ROWS - 1) / ROWS), 1, 1 };
	float scale = h->scale > 0 ? h->scale : 1 / sqrtf((float)h->width);

	if (h->bf16 && kernel != GPU_attention_softmax_backward)
		scale /= FLOAT16_SCALE * FLOAT16_SCALE;
	gpu_launch(pass->gpu, kernel, grid, ATTENTION_THREADS,
		   &(struct attention_softmax_call){ .p = pass->p,
						     .dp = pass->dp,
						     .heads = (uint32_t)pass->heads,
						     .queries = (uint32_t)pass->queries,
						     .step = (uint32_t)pass->positions,
						     .first = (uint32_t)pass->query,
						     .strip = (uint32_t)h->strip,
						     .keys = (uint32_t)h->positions,
						     .causal = h->causal,
						     .bf16 = h->bf16,
						     .window = (uint32_t)h->window,
						     .scale = scale });
}

static void compute_probabilities(const struct pass *pass)
{
	multiply_pairs(pass, P, SCORE_QUERIES, SCORE_KEYS);
	softmax(pass, pass->h->window ? GPU_attention_softmax_window : GPU_attention_softmax);
}

static void forward_band(const struct pass *pass)
{
	compute_probabilities(pass);
	sum_over_keys(pass, OUTPUTS, VALUES);
}

static void backward_band(const struct pass *pass)
{
	if (!pass->h->keeps)
		compute_probabilities(pass);
	sum_over_queries(pass, D_VALUES, OUTPUTS);
	multiply_pairs(pass, D_P, OUTPUTS, VALUES);
	softmax(pass, GPU_attention_softmax_backward);
	sum_over_keys(pass, D_QUERIES, KEYS);
	sum_over_queries(pass, D_KEYS, QUERIES);
}

static void each_band(struct pass *pass, void (*run)(const struct pass *pass))
{
	const struct gpu_heads *h = pass->h;
	size_t heads = h->samples * h->heads, bands = slice_pieces(pass->positions, h->band);

	for (pass->head = 0; pass->head < heads; pass->head += pass->heads) {
		pass->heads = numbers_min(h->group, heads - pass->head);
		if (h->keeps)
			pass->p = (char *)h->kept + pass->head * h->band * row_bytes(h);
		for (size_t band = bands; band-- > 0;) {
			pass->query = band * h->band;
			pass->queries = numbers_min(h->band, pass->positions - pass->query);
			pass->keys = h->causal ? pass->query + pass->queries : pass->positions;
			pass->strips = slice_pieces(pass->queries, h->strip);
			fill_table(pass);
			run(pass);
		}
	}
}

void gpu_heads_forward(struct gpu *gpu, const struct gpu_heads *h)
{
	struct pass pass = pass_of(gpu, h, h->y);

	pad(&pass, h->qkv, pass.qkv, 3, false);
	convert_queries_and_keys(&pass);
	each_band(&pass, forward_band);
	pad(&pass, h->y, pass.y, 1, true);
}

void gpu_heads_backward(struct gpu *gpu, const struct gpu_heads *h)
{
	struct pass pass = pass_of(gpu, h, h->dy);

	pad(&pass, h->qkv, pass.qkv, 3, false);
	pad(&pass, h->dy, pass.y, 1, false);
	if (!h->keeps)
		convert_queries_and_keys(&pass);
	each_band(&pass, backward_band);
	pad(&pass, h->dqkv, pass.dqkv, 3, true);
}

/*
 * Encodes ranges of a block as messages, tensor by tensor. Each payload is prefixed with its
 * length, has its own scales, and uses the default scheme or that of a matching rule. The coder
 * also holds the state of adaptive schemes.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_CODER_H
#define DSTRAIN_RUNTIME_EXCHANGE_CODER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/compress/core/compress.h"
#include "runtime/compress/core/network.h"

struct coder;
struct compress_pairs;
struct compress_rules;
struct error;
struct part;

enum { CODER_GRID = 512 }; /* see runtime/exchange/offload.h */

/* A tensor of the block. */
struct coder_span {
	const char *name; /* name in errors and rules */
	size_t offset, count;
	size_t rows;   /* rows of a row-major matrix; 0: not a matrix */
	bool exact;    /* always uncompressed */
	size_t padded; /* set by the coder: the offset if all tensors are padded to the grid */
};

struct coder_env {
	const struct part *compressor;	    /* borrowed */
	const struct compress_rules *rules; /* per-tensor schemes; borrowed, may be NULL */
	int rank;			    /* seeds stochastic rounding */
	uint64_t seed;
	size_t count;			/* floats in the block */
	size_t steps;			/* total training steps; 0: unknown */
	bool updates;			/* see struct compress_input */
	bool of_factors;		/* the block holds factors, which low-rank schemes round */
	bool ties_up;			/* tied votes count as +1, as in version 1 recipes */
	const struct coder_span *spans; /* borrowed: contiguous and ordered, covering the block;
					   NULL: a single span */
	size_t span_count;
	struct compress_schedule schedule;
	struct compress_network network; /* only coder_new reads its pointers */
};

struct coder *coder_new(const struct coder_env *env);
size_t coder_padded(const struct coder *coder); /* elements of the padded block */
/* From now on, takes messages from the padded block as levels, instead of encoding floats. */
void coder_offload(struct coder *coder, unsigned char *encoded);
/* Returns true if any tensor in block[offset .. offset + count) has lossy compression. */
bool coder_is_lossy(const struct coder *coder, size_t offset, size_t count);
/* Returns true if messages must go directly to their receivers; see compress_linking. */
bool coder_is_uneven(const struct coder *coder);

/* The part of a tensor within a vector. */
struct coder_piece {
	const struct coder_span *span;
	size_t offset, count; /* range of the block */
	const struct compressor *compressor;
	const void *params; /* parameters of `compressor` */
	enum vote vote;
	size_t padded;		/* as in the span */
	unsigned char *encoded; /* the payload, if coder_offload provides it */
};

/* Fails, naming the tensor, if the piece stored at x (NULL: encoded) is not finite. */
int coder_check(const struct coder *coder, const struct coder_piece *piece, const float *x,
		struct error *err);

/* Iterates over the pieces of block[offset .. offset + count). Start with *span = 0. Returns
 * false after the last piece. */
bool coder_next(const struct coder *coder, size_t offset, size_t count, size_t *span,
		struct coder_piece *piece);

/* Call before encoding x[count], which is block[offset ..). On a new step, adaptive schemes
 * adapt to the previous step's vectors. Steps never decrease. scale * x is this rank's gradient. */
void coder_begin(struct coder *coder, size_t step, double scale, size_t offset, const float *x,
		 size_t count);
/* Call with the result if the ranks compute a mean: scale * x is the mean over `ranks` ranks. */
void coder_end(struct coder *coder, int ranks, double scale, size_t offset, const float *x,
	       size_t count);

/* Counts bytes and coordinates that are sent outside this coder's messages. */
void coder_count(struct coder *coder, size_t bytes, size_t count);

/* Returns the maximum message size for block[offset .. offset + count), which is the same on all
 * ranks. This and the functions below skip PAYLOAD_FACTORS tensors. */
size_t coder_bound(const struct coder *coder, size_t offset, size_t count);
/* Encodes block[offset .. offset + count), stored at x, into `out`. Returns the length, at most
 * coder_bound. Returns 0 and an error that names the tensor if a value is not finite. */
size_t coder_encode(struct coder *coder, size_t offset, const float *x, size_t count,
		    unsigned char *out, struct error *err);
/* Like coder_bound and coder_encode, for sums of messages. Votes become a majority vote, and
 * low-bit levels get extra bits. */
size_t coder_sum_bound(const struct coder *coder, size_t offset, size_t count);
size_t coder_encode_sum(struct coder *coder, size_t offset, const float *x, size_t count,
			unsigned char *out, struct error *err);
/*
 * Records the norms and sizes of block[offset ..), stored at x, before any part of it is encoded.
 * Returns true if votes depend on the maximum size over all ranks. The caller then replaces the new
 * entries of coder_sizes, which has [*count] entries since coder_clear_sizes.
 */
bool coder_measure(struct coder *coder, size_t offset, const float *x, size_t count);
float *coder_sizes(struct coder *coder, size_t *count);
void coder_clear_sizes(struct coder *coder);
/* Adds scale times the message's values to y[count], which is block[offset ..). The message is
 * untrusted: fails if encode could not have written it, and leaves y undefined. */
int coder_decode(const struct coder *coder, const unsigned char *message, size_t length,
		 float scale, size_t offset, float *y, size_t count, struct error *err);

/*
 * Both functions modify the voting tensors in block[offset .. offset + count), stored at x. The
 * first replaces values with this rank's votes, using coder_bound bytes of `scratch`. The second
 * replaces vote counts with the majority. Other values are unchanged, except in private schemes and
 * offloaded vectors.
 */
int coder_cast_votes(const struct coder *coder, size_t offset, float *x, size_t count,
		     unsigned char *scratch, struct error *err);
void coder_count_votes(const struct coder *coder, size_t offset, float *x, size_t count);

/* Returns the maximum number of coordinates in a message for block[offset .. offset + count).
 * Dense schemes count in full. */
size_t coder_chosen(const struct coder *coder, size_t offset, size_t count);
/* Like coder_decode, but writes index-value pairs, with indices relative to `offset`, to the
 * caller's buffers. */
int coder_pairs(const struct coder *coder, const unsigned char *message, size_t length,
		size_t offset, size_t count, struct compress_pairs *pairs, struct error *err);

/*
 * Running totals: the bytes and coordinates of all messages, the latest level of the first
 * adaptive scheme (0: none), and the privacy loss since training began (0: no guarantee).
 */
struct coder_report {
	uint64_t bytes, coordinates;
	double level, epsilon;
};

struct coder_report coder_report(const struct coder *coder);
/* Returns the adaptive schemes' state, [*count], for checkpoints, or NULL. */
float *coder_state(struct coder *coder, size_t *count);
void coder_free(struct coder *coder); /* may be NULL */

#endif

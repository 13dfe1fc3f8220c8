/*
 * Encodes ranges of a block as messages, tensor by tensor: each payload follows its length, and has
 * its own scales and the scheme of all tensors or that of a rule for its name. Keeps the state of
 * adaptive schemes.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_CODER_H
#define DSTRAIN_RUNTIME_EXCHANGE_CODER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/compress/core/compress.h"

struct coder;
struct compress_pairs;
struct compress_rules;
struct error;
struct part;

/* A tensor of the block. */
struct coder_span {
	const char *name; /* name in errors and rules */
	size_t offset, count;
	size_t rows; /* rows of a row-major matrix; 0: not a matrix */
	bool exact;  /* always uncompressed */
};

struct coder_env {
	const struct part *compressor;	    /* borrowed */
	const struct compress_rules *rules; /* schemes of single tensors; borrowed, may be NULL */
	int rank;			    /* seeds stochastic rounding */
	uint64_t seed;
	size_t count; /* floats of the block */
	size_t steps; /* steps of training; 0: unknown */
	bool ties_up; /* a tie of votes is plus, as in version 1 of the defaults */
	const struct coder_span *spans; /* borrowed: contiguous and ordered, covering the block;
					   NULL: a single span */
	size_t span_count;
	struct compress_link link; /* bytes_per_s 0: unknown */
};

struct coder *coder_new(const struct coder_env *env);
/* True if any tensor in block[offset .. offset + count) has lossy compression. */
bool coder_is_lossy(const struct coder *coder, size_t offset, size_t count);

/* The part of a tensor within a vector. */
struct coder_piece {
	const struct coder_span *span;
	size_t offset, count; /* range of the block */
	const struct compressor *compressor;
	const void *params; /* parameters of `compressor` */
	enum vote vote;
};

/* -1 and err, with the tensor's name, if the piece, stored at x, has a number that is not
 * finite. */
int coder_check(const struct coder *coder, const struct coder_piece *piece, const float *x,
		struct error *err);

/* The next piece of block[offset .. offset + count), after *span, which is 0 initially; false: no
 * more. */
bool coder_next(const struct coder *coder, size_t offset, size_t count, size_t *span,
		struct coder_piece *piece);

/* Called before block[offset ..), x[count], is encoded: at a new step, schemes adapt to the vectors
 * of the previous one. Steps never decrease. scale * x is this rank's own gradient. */
void coder_begin(struct coder *coder, size_t step, double scale, size_t offset, const float *x,
		 size_t count);
/* Called with the result, where ranks compute means: scale * x is the mean over `ranks` ranks. */
void coder_end(struct coder *coder, int ranks, double scale, size_t offset, const float *x,
	       size_t count);

/* Counts bytes, and their coordinates, that are sent outside this coder's messages. */
void coder_count(struct coder *coder, size_t bytes, size_t count);

/* Maximum size of a message for block[offset .. offset + count): the same on all ranks. Here and
 * below tensors of PAYLOAD_FACTORS are skipped. */
size_t coder_bound(const struct coder *coder, size_t offset, size_t count);
/* Encodes block[offset .. offset + count), stored at x, to `out`. Returns the length, at most
 * coder_bound; 0 and err, with the tensor's name, if a number is not finite. */
size_t coder_encode(struct coder *coder, size_t offset, const float *x, size_t count,
		    unsigned char *out, struct error *err);
/* The same for sums of messages, at most coder_sum_bound: votes become a majority vote, levels get
 * more bits than in messages, if those were few. */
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
/* Adds scale * the message's values to y[count], which is block[offset ..). The message is not
 * trusted: -1 and err if encode cannot have written it; y is then undefined. */
int coder_decode(const struct coder *coder, const unsigned char *message, size_t length,
		 float scale, size_t offset, float *y, size_t count, struct error *err);

/*
 * Replaces votes within block[offset .. offset + count), stored at x: values by this rank's votes,
 * for which `scratch` has coder_bound bytes; or counts by the majority. Other values stay, except
 * those of private schemes.
 */
int coder_cast_votes(const struct coder *coder, size_t offset, float *x, size_t count,
		     unsigned char *scratch, struct error *err);
void coder_count_votes(const struct coder *coder, size_t offset, float *x, size_t count);

/* Maximum number of coordinates of block[offset .. offset + count) in a message: all of those whose
 * scheme does not choose. */
size_t coder_chosen(const struct coder *coder, size_t offset, size_t count);
/* As coder_decode, but returns index-value pairs, with indices relative to `offset`; the caller
 * provides the room. */
int coder_pairs(const struct coder *coder, const unsigned char *message, size_t length,
		size_t offset, size_t count, struct compress_pairs *pairs, struct error *err);

/*
 * Totals so far: bytes and coordinates of all messages; the level of the first adaptive scheme in
 * the latest step, 0: none; the privacy loss of private schemes since the start of training, 0:
 * none.
 */
struct coder_report {
	uint64_t bytes, coordinates;
	double level, epsilon;
};

struct coder_report coder_report(const struct coder *coder);
/* State of the adaptive schemes, [*count], for checkpoints; NULL: none. */
float *coder_state(struct coder *coder, size_t *count);
void coder_free(struct coder *coder); /* may be NULL */

#endif

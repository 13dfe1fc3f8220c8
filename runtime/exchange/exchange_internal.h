/* Collectives for payloads that cannot be added in flight: one file each. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_INTERNAL_H
#define DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_INTERNAL_H

#include <stddef.h>

#include "runtime/coll/sparse_vector.h"
#include "runtime/exchange/exchange.h"
#include "runtime/exchange/pipeline.h"

struct coll_sparse;
struct factors;
struct residual;

/*
 * Vectors are split into segments of at most EXCHANGE_SEGMENT elements, whose pieces of tensors are
 * encoded separately. Results depend on this size.
 */
enum { EXCHANGE_SEGMENT = 64 << 10 };

struct exchange {
	struct exchange_env env;
	struct coder *coder;
	struct residual *residual;
	struct factors *factors; /* NULL: no scheme has factors */
	float *difference;	 /* [2 * env.count] of exchange_average, and its value as sent */
	float *sent;		 /* [EXCHANGE_SEGMENT], decoded for one peer; NULL until needed */
	unsigned char *message;	 /* grows to the longest message so far */
	size_t capacity;
	size_t *numbers;   /* [4 * world]: bounds, or starts and lengths */
	bool has_momentum; /* momentum applies to uncompressed tensors, too */
	bool acts_alone;   /* even a group of one changes its vector, by votes or momentum */
	struct coll_sparse *sparse; /* NULL until needed */
	struct sparse_vector pairs;
	struct pipeline *pipeline;
	struct coll_round *agreement;
	int64_t saved; /* bytes: see exchange_saved */
};

/* Count the traffic for `count` floats, before and after their exchange. */
void exchange_count_dense(struct exchange *exchange, const struct group *group, size_t count);
void exchange_count_sent(struct exchange *exchange);

/* Grows exchange->message to at least `bytes`. */
void exchange_reserve(struct exchange *exchange, size_t bytes);
/* The part of the vector that starts at element `start`. */
struct vector exchange_part(const struct vector *of, size_t start, size_t count);
/* The part of the vector that belongs to the segment. */
struct vector exchange_segment(const struct vector *vector, const struct segment *segment);
/* Path of an allgather with `bytes` of all members together: a ring if it is not slower, since it
 * crosses shared links least often. */
enum coll_way exchange_gather_algorithm(const struct segment *segment, size_t bytes);
/* Adds a peer's message to y. */
int exchange_decode(struct exchange *exchange, int rank, const unsigned char *message,
		    size_t length, size_t offset, float *y, size_t count, struct error *err);
/* After a failure: aborts the net, so that nothing remains in flight. */
int exchange_abort(struct exchange *exchange, const struct error *err);

/* Encoding of segments as messages. */
struct exchange_codec {
	void *arg;
	size_t extra; /* bytes of a message beside the coder's */
	/* Returns the length; 0 and err. */
	size_t (*encode)(struct exchange *exchange, const struct vector *due, void *arg,
			 unsigned char *message, struct error *err);
	/* Adds the message of `rank` to sum->x. */
	int (*decode)(struct exchange *exchange, const struct vector *sum, int rank,
		      const unsigned char *message, size_t length, struct error *err);
};

/* Sets up the transfer as an allgather whose messages are written and read by the codec, which is
 * borrowed until the pipeline has finished. */
void exchange_gather_by(const struct exchange *exchange, const struct exchange_codec *codec,
			struct transfer *transfer);

/*
 * Encodes a difference, of weights for example: a payload after a factor, which minimises the error
 * if `sized`, else is 1. sent[difference->count] becomes the value as sent; returns the length; 0
 * and err.
 */
enum { EXCHANGE_FACTOR = sizeof(float) };
size_t exchange_encode_difference(struct exchange *exchange, const struct vector *difference,
				  bool sized, float *sent, unsigned char *message,
				  struct error *err);
/* Adds `weight` times the message of `rank` to sum->x. */
int exchange_decode_difference(const struct exchange *exchange, const struct vector *sum, int rank,
			       const unsigned char *message, size_t length, float weight,
			       struct error *err);

/* Measures transfers[count], which have one group, for the coder. The members agree on the maximum
 * sizes if votes depend on them. */
int exchange_agree(struct exchange *exchange, const struct transfer *transfers, size_t count,
		   struct error *err);

/* The next run of contiguous tensors that are sent in messages, after *span, which is 0 initially;
 * false: no more. The whole vector if no scheme has factors. */
bool exchange_next_opaque(const struct exchange *exchange, const struct vector *vector,
			  size_t *span, struct vector *run);

/* NULL if no scheme has factors; requires exchange->coder. */
struct factors *exchange_factors_new(const struct exchange *exchange);
size_t exchange_factors_state(struct factors *factors, struct state_array *arrays);
void exchange_factors_free(struct factors *factors); /* may be NULL */
/*
 * Sums the tensors of vectors[count] that have low-rank factors, and their uncompressed tensors;
 * does nothing if no scheme has factors. With `weights` [count of the block], which are being
 * averaged by differences, subtracts this rank's contribution from them; without (NULL), from the
 * residual, and keeps the factors for the next step.
 */
int exchange_factors(struct exchange *exchange, const struct vector *vectors, size_t count,
		     float *weights, struct error *err);

/* Set up a transfer for the pipeline: an allgather of whole vectors; slices to their owners, and
 * sums to all. */
void exchange_gather(const struct exchange *exchange, struct transfer *transfer);
void exchange_owners(const struct exchange *exchange, struct transfer *transfer);
/* Sums the transfers without segments as index-value pairs. All have one group. */
int exchange_sparse(struct exchange *exchange, const struct transfer *transfers, size_t count,
		    struct error *err);
/* The collective for `collective: auto`. Depends only on the recipe and the size of the group. */
enum exchange_collective exchange_choose(const struct exchange *exchange,
					 const struct vector *vector);

/* Parts of one array that are summed together, in one group and step. */
struct exchange_batch {
	struct vector *lossy;	 /* [lossy_count] */
	struct coll_span *exact; /* [exact_count] uncompressed vectors */
	size_t lossy_count, exact_count;
};

/* Replaces each vector by its sum. At least one is lossy. A failure aborts the net. */
int exchange_batch(struct exchange *exchange, const struct exchange_batch *batch,
		   struct error *err);

#endif

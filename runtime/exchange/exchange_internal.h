/* Internals shared by the compressed collectives, each of which has its own file. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_INTERNAL_H
#define DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_INTERNAL_H

#include <stddef.h>

#include "runtime/coll/sparse_vector.h"
#include "runtime/exchange/exchange_env.h"
#include "runtime/exchange/offload_types.h"
#include "runtime/exchange/pipeline.h"
#include "runtime/exchange/state_array.h"

struct coll_sparse;
struct error;
struct factors;
struct overflow;
struct residual;
struct scaled_factors;
struct totals;

/*
 * Vectors are split into segments of at most EXCHANGE_SEGMENT elements, which are encoded
 * separately. Changing this size changes the results.
 */
enum { EXCHANGE_SEGMENT = 64 << 10 };

struct exchange {
	struct exchange_env env;
	struct coder *coder;
	struct residual *residual;
	struct factors *factors;       /* NULL: no scheme has factors */
	struct scaled_factors *scaled; /* NULL: none rounds them */
	struct exchange *inner;	       /* sums the rounded factors */
	float *difference;	       /* [env.count] exchange_average's difference */
	float *sent;		       /* a segment, decoded for one peer; NULL until needed */
	unsigned char *message;	       /* grows to the longest message so far */
	size_t capacity;
	size_t *numbers;	    /* [4 * world]: bounds, or starts and lengths */
	bool has_momentum;	    /* momentum also applies to uncompressed tensors */
	bool acts_alone;	    /* votes or momentum change the vector even in a group of one */
	struct coll_sparse *sparse; /* NULL until needed */
	struct sparse_vector pairs;
	struct pipeline *pipeline;
	struct coll_round *agreement;
	struct overflow *overflow; /* NULL until a gradient has a loss scale */
	struct offload offload;
	bool on_grid;	       /* some member may offload */
	int64_t saved;	       /* bytes: see exchange_saved */
	struct totals *totals; /* NULL unless exchanges run in the background */
};

/* Count the traffic for `count` floats, before and after their exchange. */
void exchange_count_dense(struct exchange *exchange, const struct group *group, size_t count);
void exchange_count_sent(struct exchange *exchange);

/* Updates exchange->totals, if there are any. */
void exchange_publish(struct exchange *exchange);

/* Grows exchange->message to at least `bytes`. */
void exchange_reserve(struct exchange *exchange, size_t bytes);
/* Returns exchange->sent, which it allocates on first use. */
float *exchange_scratch(struct exchange *exchange);
/* Returns `count` elements of the vector, starting at `start`. */
struct vector exchange_part(const struct vector *of, size_t start, size_t count);
/* Returns one of `parts` nearly equal parts of the vector. */
struct vector exchange_slice(const struct transfer *transfer, const struct vector *vector,
			     size_t parts, size_t index);
/* Returns the segment's part of the vector. */
struct vector exchange_segment(const struct vector *vector, const struct pipeline_segment *segment);
/* Adds the segment's message of member `from` to `sum`: as a term of the result, whose term 0
 * replaces the values, or to an owner's slice. */
enum { EXCHANGE_OWN_SLICE = -1 };
int exchange_take(struct exchange *exchange, const struct pipeline_segment *segment,
		  const struct vector *sum, int from, int term, struct error *err);
/* Chooses the algorithm for an allgather of `bytes` in total. Prefers a ring unless it is
 * slower, because a ring crosses shared links least often. */
enum coll_pattern exchange_gather_algorithm(const struct exchange *exchange,
					    const struct pipeline_segment *segment, size_t bytes);
/* Aborts the network after a failure, so that nothing remains in flight. */
int exchange_abort(struct exchange *exchange, const struct error *err);

/* Encoding of segments as messages. */
struct exchange_codec {
	void *arg;
	size_t extra; /* bytes per message in addition to the coder's */
	/* Returns the length, or 0 on error. */
	size_t (*encode)(struct exchange *exchange, const struct vector *due, void *arg,
			 unsigned char *message, struct error *err);
	/* Adds the message of `rank` to sum->x. */
	int (*decode)(struct exchange *exchange, const struct vector *sum, int rank,
		      const unsigned char *message, size_t length, struct error *err);
	/* For slice owners. `keep` turns the owner's own part into the first term of its sum. */
	int (*keep)(struct exchange *exchange, const struct vector *own, void *arg,
		    struct error *err);
	size_t (*encode_sum)(struct exchange *exchange, const struct vector *sum, void *arg,
			     unsigned char *message, struct error *err);
};

/* Encodes payloads as they are, with error feedback. */
extern const struct exchange_codec exchange_plain_codec;

/* Sets up the transfer as an allgather whose messages are written and read by the codec, which is
 * borrowed until the pipeline has finished. */
void exchange_gather(const struct exchange *exchange, const struct exchange_codec *codec,
		     struct transfer *transfer);
/* The same for a reduce-scatter to slice owners, followed by an allgather of the sums. */
void exchange_owners(const struct exchange *exchange, const struct exchange_codec *codec,
		     struct transfer *transfer);

/*
 * Encodes a difference as a scale factor followed by a payload. The factor minimises the error
 * if `sized`, and is 1 otherwise. Writes the value sent to sent[difference->count]. Returns the
 * length, or 0 on error.
 */
enum { EXCHANGE_FACTOR = sizeof(float) };
size_t exchange_encode_difference(struct exchange *exchange, const struct vector *difference,
				  bool sized, float *sent, unsigned char *message,
				  struct error *err);
/* Adds `weight` times the message of `rank` to sum->x. */
int exchange_decode_difference(const struct exchange *exchange, const struct vector *sum, int rank,
			       const unsigned char *message, size_t length, float weight,
			       struct error *err);

/* Iterates over runs of adjacent tensors without low-rank factors. Start with *span = 0. Returns
 * false after the last run. */
bool exchange_next_opaque(const struct exchange *exchange, const struct vector *vector,
			  size_t *span, struct vector *run);

size_t exchange_factors_rank(const struct coder_piece *piece); /* 0: it has no factors */
/* Returns NULL if no scheme has factors. Requires exchange->coder. */
struct factors *exchange_factors_new(const struct exchange *exchange);
size_t exchange_factors_state(struct factors *factors, struct state_array *arrays);
void exchange_factors_free(struct factors *factors); /* may be NULL */
/*
 * Sums the low-rank and uncompressed tensors of vectors[count]; does nothing if no scheme has
 * factors. Subtracts this rank's contribution from `weights`, the whole block being averaged. If
 * `weights` is NULL, subtracts it from the residual and keeps the factors for the next step.
 */
int exchange_factors(struct exchange *exchange, const struct vector *vectors, size_t count,
		     float *weights, struct error *err);

/* Sums the transfers that have no segments as index-value pairs. All share one group. */
int exchange_sparse(struct exchange *exchange, const struct transfer *transfers, size_t count,
		    struct error *err);
/* Resolves `collective: auto`. The result depends only on the recipe and the group size. */
enum exchange_collective exchange_choose(const struct exchange *exchange,
					 const struct vector *vector);

/* Parts of one array that are summed together, in one group and step. */
struct exchange_batch {
	struct vector *lossy;	 /* [lossy_count] */
	struct coll_span *exact; /* [exact_count] uncompressed vectors */
	size_t lossy_count, exact_count;
};

/* Replaces each vector with its sum. At least one must be lossy. A failure aborts the network. */
int exchange_batch(struct exchange *exchange, const struct exchange_batch *batch,
		   struct error *err);

#endif

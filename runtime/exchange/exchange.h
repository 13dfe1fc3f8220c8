/*
 * Compressed collectives: error feedback, encoding, communication, decoding. Vectors are ranges of
 * a block of `count` floats (all parameters or gradients), identified by their offset.
 *
 * Payloads that cannot be added in flight are summed in one of three ways, chosen by the sizes
 * of the messages and of the group: an allgather of whole vectors; a compressed reduce-scatter and
 * allgather, where the owner of each slice adds the messages and encodes the sum (with more bits
 * than the slices had, see runtime/compress/core/sums.h); or an exact sum of index-value pairs
 * (runtime/coll/coll_sparse.h). All members decode the same bytes in the same order, and so have
 * the same bits. With hierarchical sums, this happens among the ranks that hold a piece of their
 * part's sum, and floats are exchanged within the parts.
 *
 * Low-rank factors of matrices are summed by allreduces (runtime/exchange/exchange_factors.c).
 *
 * Error feedback (runtime/exchange/residual.h) adds the compression error of earlier steps to each
 * vector that a rank encodes: to its own before it is sent, and to a sum before its owner sends it.
 * Both are residuals of the sum, so that one array holds them; the sum of the results and of all
 * ranks' residuals equals the sum of the inputs.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_H
#define DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"
#include "runtime/coll/coll.h"
#include "runtime/compress/core/compress.h"
#include "runtime/exchange/buckets.h"
#include "runtime/exchange/coder.h"
#include "runtime/exchange/state_array.h"

struct error;
struct exchange;
struct net;
struct part;

/* Collective for payloads that cannot be added in flight. */
enum exchange_collective { EXCHANGE_AUTO, EXCHANGE_GATHER, EXCHANGE_OWNERS, EXCHANGE_SPARSE };

/* Options common to all schemes, beside the scheme's own in `compress:`. */
struct exchange_params {
	int feedback; /* 0: default of the scheme; else enum feedback + 1 */
	double momentum;
	int collective;	  /* enum exchange_collective */
	double dampening; /* not options: set if the feedback takes over the optimizer's momentum */
	bool nesterov;
	double clip; /* maximum 2-norm of the gradient, applied before momentum; 0: none */
};

extern const struct opt exchange_options[];

struct exchange_env {
	struct net *net; /* borrowed */
	struct exchange_params params;
	bool differences; /* only exchange_average and exchange_neighbours: no feedback */
	enum coll_algorithm algorithm; /* allreduce of payloads that are added in flight */
	size_t count;		       /* floats of the block */
	struct coder_env coder;	       /* rank and count are set by exchange_new */
};

/* Resolves the feedback option for a scheme. */
enum feedback exchange_feedback(const struct exchange_params *params,
				const struct part *compressor);

struct exchange *exchange_new(const struct exchange_env *env);

/*
 * x[count], which starts at `offset` of the block, becomes its sum (mean) over the group. The
 * summands are parts of a mean, each about the n-th part of a rank's own value. For uncompressed
 * payloads there is no residual, and the vector may lie outside the block. The sum (and mean) of
 * votes is their majority, plus or minus one, a random one at a tie. A number that is not finite is
 * an error that names the tensor. Steps never decrease. Blocking; one call at a time per exchange.
 */
int exchange_sum(struct exchange *exchange, const struct group *group, size_t step, size_t offset,
		 float *x, size_t count, struct error *err);
int exchange_mean(struct exchange *exchange, const struct group *group, size_t step, size_t offset,
		  float *x, size_t count, struct error *err);

/* The same for several buckets at once, with the bits of one call for each bucket. The buckets wait
 * for the network's latency together. */
int exchange_sum_buckets(struct exchange *exchange, const struct group *group, size_t step,
			 const struct buckets *buckets, struct error *err);
int exchange_mean_buckets(struct exchange *exchange, const struct group *group, size_t step,
			  const struct buckets *buckets, struct error *err);
/* Estimated seconds to compress and send one float of the block; the same on all ranks. */
double exchange_float_s(const struct exchange *exchange, const struct coll_cost *cost);

/* True if results differ from the exact ones. */
bool exchange_is_lossy(const struct exchange *exchange);

/*
 * x[count of the block] moves towards its mean over the group by compressed differences to a
 * reference, which are small even where weights are not: x_i += mean_j Q(x_j - r) - Q(x_i - r), r
 * += mean_j Q(x_j - r), where Q is the payload times the factor that minimises its error: votes are
 * signs of one size here, without a majority.
 *
 * After Koloskova, Stich and Jaggi, "Decentralized stochastic optimization and gossip algorithms
 * with compressed communication", ICML 2019, with one common r instead of one for each member. The
 * error of Q stays in x_i, so that no residual is needed and the mean of x is constant. For
 * matrices with low-rank factors, Q is the projection on the columns of P, which are common to all
 * members and drawn anew from the seed and the step, as groups change. reference[count] has the
 * same bits on all members, before and after. Without lossy compression x becomes the mean, and the
 * reference (may be NULL) is not used.
 */
int exchange_average(struct exchange *exchange, const struct group *group, size_t step, float *x,
		     float *reference, struct error *err);

/* Edges of a member to others of its group, by their places there. */
struct exchange_edges {
	const bool *to;	     /* [group->count] out-neighbours; not this member */
	const float *weight; /* [group->count] mixing weights of in-neighbours and of this member;
				0: no edge */
};

/*
 * Sends x[count of the block] and riders[], a few uncompressed numbers, to the out-neighbours. x
 * and riders become the values as sent: x itself if `exact` or uncompressed, else Q(x), as above.
 * sum[count] gains the weighted sum of the received values, in the order of the group; riders[]
 * become such sums. Waits for the in-neighbours only. Schemes with factors are not supported, as a
 * message cannot hold their product.
 */
struct exchange_gossip {
	float *x, *sum;
	float *riders; /* [rider_count]; may be NULL if that is 0 */
	size_t rider_count;
	bool exact;
};
int exchange_neighbours(struct exchange *exchange, const struct group *group, size_t step,
			const struct exchange_edges *edges, const struct exchange_gossip *gossip,
			struct error *err);

/*
 * Updates that one rank adds up as they arrive, in messages that the caller sends. An update
 * x[count], which is block[offset ..), has the error feedback of sums, and becomes the value as
 * sent; this holds also for updates that a rank keeps for itself, so that all are alike. Votes are
 * signs of one size, without a majority. Schemes with factors are not supported.
 */
struct exchange_update {
	int to; /* receiving rank */
	size_t step, offset;
	float *x;
	size_t count;
};
size_t exchange_push_bound(const struct exchange *exchange, size_t offset, size_t count);
/* exchange_push_bound is the maximum length of a message; exchange_push returns its length; 0 and
 * err. Steps never decrease. */
size_t exchange_push(struct exchange *exchange, const struct exchange_update *update,
		     unsigned char *message, struct error *err);
/*
 * Decodes an update by rank `from` of block[offset .. offset + count): returns y, or the message
 * itself, as unaligned floats. NULL and err, which names the rank, if it is malformed. Callable
 * from any thread.
 */
const void *exchange_pushed(const struct exchange *exchange, int from, const unsigned char *message,
			    size_t length, size_t offset, float *y, size_t count,
			    struct error *err);

/* Residual of error feedback, [count of the block]; NULL if there is none. */
float *exchange_residual(struct exchange *exchange);
/* For checkpoints: fills arrays[] (at most STATE_ARRAYS) and returns their number. */
size_t exchange_state(struct exchange *exchange, struct state_array *arrays);
struct coder_report exchange_report(const struct exchange *exchange);
/* Payload bytes saved so far by the collectives of exchange_mean, compared with float32; negative
 * if more were sent. */
int64_t exchange_saved(const struct exchange *exchange);
void exchange_free(struct exchange *exchange); /* may be NULL */

#endif

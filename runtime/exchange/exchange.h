/*
 * Compressed collectives: error feedback, encoding, communication, decoding. A vector is a range
 * of a block of `count` floats (all parameters or gradients), identified by its offset.
 *
 * Payloads that an allreduce cannot add are summed by one of three algorithms, depending on the
 * message and group sizes: an allgather of whole vectors; a compressed reduce-scatter and
 * allgather, in which the owner of each slice adds the messages and re-encodes the sum with more
 * bits (runtime/compress/core/sums.h); or an exact sum of index-value pairs
 * (runtime/coll/coll_sparse.h). All members decode the same bytes in the same order, so their
 * results are bit-identical. A hierarchical sum exchanges floats within each subgroup and
 * compresses only between subgroups.
 *
 * Low-rank factors of matrices are summed by allreduces (runtime/exchange/exchange_factors.c), or
 * rounded and summed like other messages (runtime/exchange/scaled_factors.h).
 *
 * Error feedback (runtime/exchange/residual.h) adds the compression error of earlier steps to
 * every vector that a rank encodes: its own vector, and the sum of any slice that it owns. One
 * array holds both residuals. The results plus all ranks' residuals add up to the inputs.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_H
#define DSTRAIN_RUNTIME_EXCHANGE_EXCHANGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/coll/coll.h"
#include "runtime/exchange/buckets.h"
#include "runtime/exchange/exchange_env.h"
#include "runtime/exchange/exchange_state.h"

struct error;
struct exchange;

struct exchange *exchange_new(const struct exchange_env *env);

/*
 * Replaces x[count], which starts at `offset` in the block, with its mean over the group.
 * For sums, the summands are already scaled as terms of a mean, by about 1/n. Uncompressed vectors
 * have no residual and may lie outside the block. The sum (or mean) of votes is their majority,
 * +1 or -1, with ties broken at random. A non-finite value is an error that names the tensor.
 * Steps never decrease. Blocks; calls on one exchange must not overlap.
 */
int exchange_mean(struct exchange *exchange, const struct group *group, size_t step, size_t offset,
		  float *x, size_t count, struct error *err);

/* Exchange several buckets in one network round trip. The results are bit-identical to one call
 * per bucket. */
int exchange_sum_buckets(struct exchange *exchange, const struct group *group, size_t step,
			 const struct buckets *buckets, struct error *err);
int exchange_mean_buckets(struct exchange *exchange, const struct group *group, size_t step,
			  const struct buckets *buckets, struct error *err);
/* Sums the buckets without compression. May overlap with exchange_differences. */
int exchange_sum_exactly(struct exchange *exchange, const struct group *group,
			 const struct buckets *buckets, struct error *err);
/* Estimates the seconds to compress and send one float. The result is the same on all ranks. */
double exchange_float_s(const struct exchange *exchange, const struct coll_cost *cost);

/* Returns true if the results are inexact. */
bool exchange_is_lossy(const struct exchange *exchange);
/* Returns true if sums are ordinary allreduces, which keep no state and accept any value. */
bool exchange_is_plain(const struct exchange *exchange);

/*
 * Moves the whole block x towards its mean over the group by exchanging compressed differences
 * from a reference r, which are much smaller than the weights:
 *
 *     x_i += mean_j Q(x_j - r) - Q(x_i - r)
 *     r   += mean_j Q(x_j - r)
 *
 * Q is the payload, scaled to minimise its error. Votes act as scaled signs, without a majority.
 *
 * This follows Koloskova, Stich and Jaggi, "Decentralized stochastic optimization and gossip
 * algorithms with compressed communication", ICML 2019, with one shared r instead of one per
 * member. The error of Q stays in x_i, so no residual is needed and the mean of x is preserved.
 * For low-rank schemes, Q projects on the columns of P, which all members redraw from the seed
 * and the step because groups change. `reference` is bit-identical on all members before and
 * after the call. Without lossy compression, x becomes the exact mean and `reference` may be
 * NULL.
 */
int exchange_average(struct exchange *exchange, const struct group *group, size_t step, float *x,
		     float *reference, struct error *err);

/*
 * Replaces x[offset .. offset + count), a range of a block of differences, with the mean of the
 * members' payloads, which is bit-identical on all of them. Writes the part that was not sent to
 * the same range of `error`: the sums of x and of mean + error over the members are equal. With
 * the owners collective, traffic does not grow with the group, and `error` includes the error of
 * the sums that this rank encodes.
 */
struct exchange_differences {
	size_t offset, count;
	float *x, *error; /* whole blocks; `error` may be NULL without lossy compression */
};
int exchange_differences(struct exchange *exchange, const struct group *group, size_t step,
			 const struct exchange_differences *differences, struct error *err);
/* Returns an offset near `offset` that divides neither a matrix with low-rank factors nor a block
 * that a GPU may encode. */
size_t exchange_boundary(const struct exchange *exchange, size_t offset);
/* Declares whether another thread calls exchange_differences. If so, exchange_report and
 * exchange_saved return the totals of the completed calls. Call it while no exchange runs. */
void exchange_set_background(struct exchange *exchange, bool background);

/* A member's edges to the rest of its group, indexed by position in the group. */
struct exchange_edges {
	const bool *to;	     /* [group->count] out-neighbours, excluding this member */
	const float *weight; /* [group->count] mixing weights of in-neighbours and of this member;
				0: no edge */
};

/*
 * exchange_neighbours sends the whole block x, and a few uncompressed `riders`, to the
 * out-neighbours. It replaces x with the value sent: x itself if `exact` or uncompressed,
 * otherwise Q(x) as above. It adds the weighted sum of the received vectors to `sum`, in group
 * order, and replaces the riders with their weighted sums. It waits only for the in-neighbours.
 * Low-rank schemes are not supported.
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
 * An update for a single receiver, which applies updates as they arrive. The caller sends the
 * message. x[count], which is block[offset ..), gets error feedback and is replaced with the
 * value sent. Updates that a rank keeps for itself are treated identically. Votes act as scaled
 * signs, without a majority. Low-rank schemes are not supported.
 */
struct exchange_update {
	int to; /* receiving rank */
	size_t step, offset;
	float *x;
	size_t count;
};
size_t exchange_push_bound(const struct exchange *exchange, size_t offset, size_t count);
/* Encodes an update in at most exchange_push_bound bytes. Returns the length, or 0 on error.
 * Steps never decrease. */
size_t exchange_push(struct exchange *exchange, const struct exchange_update *update,
		     unsigned char *message, struct error *err);
/*
 * Decodes an update of block[offset .. offset + count) from rank `from`. Returns y, or the
 * message itself as unaligned floats. Returns NULL and an error that names the rank if the
 * message is malformed. Thread-safe.
 */
const void *exchange_pushed(const struct exchange *exchange, int from, const unsigned char *message,
			    size_t length, size_t offset, float *y, size_t count,
			    struct error *err);

/* Adds the totals of exchange_report and exchange_saved of an exchange that this one replaces. */
void exchange_continue(struct exchange *exchange, const struct exchange *before);

/* Returns the error feedback residual for the whole block, or NULL. */
float *exchange_residual(struct exchange *exchange);
struct coder_report exchange_report(const struct exchange *exchange);
/* Counts a message that the caller has compressed itself, from `count` floats to `bytes`. */
void exchange_count_coded(struct exchange *exchange, size_t bytes, size_t count);
/* Returns the payload bytes that exchange_mean has saved compared with float32; may be negative. */
int64_t exchange_saved(const struct exchange *exchange);
void exchange_free(struct exchange *exchange); /* may be NULL */

#endif

/*
 * Collectives on a group, which is an ordered subset of the ranks. Every member must call the same
 * collectives with the same sizes in the same order. Calls block until this rank's part is done,
 * and fail within the net's timeout_s, or immediately after net_abort. A failure aborts the net,
 * because messages of an incomplete collective could be mistaken for those of the next, and shared
 * memory counters become invalid.
 *
 * Results are bit-identical on all members and from run to run. The vector has one slice
 * (lib/base/slice.h) per member, and slice s is summed in ring order, from member s + 1 to s:
 *
 *	(((x[s+1] + x[s+2]) + ...) + x[s-1]) + x[s]    indices modulo the group size
 *
 * COLL_RING, COLL_DIRECT, COLL_FLAT and shared memory collectives all use this order, and COLL_AUTO
 * chooses only among them. Results therefore do not depend on the transport, rank placement or
 * measurements, except for NaN payloads. COLL_HALVING_DOUBLING, COLL_HIERARCHICAL and the trees use
 * different orders. With two members, all algorithms agree.
 */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_H
#define DSTRAIN_RUNTIME_COLL_COLL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/checkpoint/placement.h"
#include "lib/plan/coll_rules.h"
#include "runtime/coll/group.h"

struct buf;
struct error;
struct net;
struct partition;

extern const char *const coll_algorithm_names[]; /* NULL-terminated, for option tables */

/* Parts of one group; also caches state of its collectives. Borrows `partition`. */
struct coll_parts *coll_parts_new(const struct partition *partition);
void coll_parts_free(struct coll_parts *parts); /* may be NULL */
const struct partition *coll_parts_partition(const struct coll_parts *parts);
/* Partitions the group by host, preserving member order. */
void group_by_host(struct partition *out, const struct group *group, const struct net *net);

/* Sums x[count] over the group, in place. */
int coll_allreduce(struct net *net, const struct group *group, enum coll_algorithm algorithm,
		   float *x, size_t count, struct error *err);

struct coll_span {
	float *x;
	size_t count;
};
/* Sums several vectors with the latency of one allreduce, bit-identically to separate
 * coll_allreduce calls. Copies up to COST_WINDOW_MAX bytes, and pads each vector with fewer than
 * group->count floats. */
int coll_allreduce_many(struct net *net, const struct group *group, enum coll_algorithm algorithm,
			const struct coll_span *spans, size_t count, struct error *err);
/* Batched versions of coll_reduce_scatter and coll_allgather. */
int coll_reduce_scatter_many(struct net *net, const struct group *group,
			     const struct coll_span *spans, size_t count, struct error *err);
int coll_allgather_many(struct net *net, const struct group *group, const struct coll_span *spans,
			size_t count, struct error *err);

/* Callback for a piece x[count] of a span, which must be summed over `owners`, one rank per part.
 */
typedef void coll_across(void *arg, const struct group *owners, float *x, size_t count);
/* COLL_HIERARCHICAL in two halves; group->parts must be set. The first sums within the parts, and
 * calls `across` for this rank's pieces. Their sums must be complete before the second half. */
int coll_across_begin(struct net *net, const struct group *group, const struct coll_span *spans,
		      size_t count, coll_across *across, void *arg, struct error *err);
int coll_across_end(struct net *net, const struct group *group, const struct coll_span *spans,
		    size_t count, struct error *err);
int coll_parts_count(const struct coll_parts *parts); /* NULL: one part */

/* Sums this rank's slice (lib/base/slice.h) of x[count] over the group. The rest of x is undefined
 * afterwards. */
int coll_reduce_scatter(struct net *net, const struct group *group, float *x, size_t count,
			struct error *err);
/* Every rank contributes its slice of x[count] and receives all others. */
int coll_allgather(struct net *net, const struct group *group, float *x, size_t count,
		   struct error *err);
/*
 * Variable-length allgather: every rank contributes `length` bytes at `mine`. *all (caller frees)
 * receives them in group order, with lengths[i] bytes at offset starts[i]. The caller provides both
 * arrays, with one entry per member.
 */
int coll_allgather_bytes(struct net *net, const struct group *group, const void *mine,
			 size_t length, unsigned char **all, size_t *starts, size_t *lengths,
			 struct error *err);
int coll_broadcast(struct net *net, const struct group *group, int root_index, void *bytes,
		   size_t length, struct error *err);
/* Like coll_broadcast, for a length that only the root knows. */
int coll_broadcast_buf(struct net *net, const struct group *group, int root_index,
		       struct buf *bytes, struct error *err);
/* Sets *equal if all members have the same bytes. Sends only their digests. */
int coll_equal(struct net *net, const struct group *group, const void *bytes, size_t length,
	       bool *equal, struct error *err);
int coll_barrier(struct net *net, const struct group *group, struct error *err);

/*
 * Changes the placement of x[count] among the members: partial to broadcast, partial to split, or
 * split to broadcast. A split x has the size of the whole, and only this rank's slice is valid.
 */
int coll_convert(struct net *net, const struct group *group, enum placement_kind from,
		 enum placement_kind to, float *x, size_t count, struct error *err);

#endif

/*
 * Collectives on a group: an ordered subset of the ranks. Every member calls the same collective
 * with the same sizes, in the same order for one group. All block until this rank's part is done
 * and fail within the net's timeout_s, or at once after net_abort. A failure aborts the net:
 * messages of an incomplete collective must not be mistaken for those of the next one, and counters
 * in shared memory are invalid after one.
 *
 * Results are bit-identical on all members and from run to run. Slice s (lib/base/slice.h) of the
 * vector, one for each member, is added in the order of a ring, from member s + 1 round to member
 * s:
 *
 *	(((x[s+1] + x[s+2]) + ...) + x[s-1]) + x[s]	indices modulo the group's size
 *
 * COLL_RING, COLL_DIRECT, COLL_FLAT and collectives in shared memory all have this order, and
 * COLL_AUTO chooses among these, so that neither the transport, nor the placement of ranks, nor
 * measurements change a bit (except which NaN results from several). COLL_HALVING_DOUBLING,
 * COLL_TREE and COLL_HIERARCHICAL have their own orders. With two members all are the same.
 */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_H
#define DSTRAIN_RUNTIME_COLL_COLL_H

#include <stddef.h>
#include <stdint.h>

struct coll_cost;
struct coll_parts;
struct error;
struct net;
struct partition;

struct group {
	const int *ranks; /* [count], borrowed; the same order on every member */
	int count;
	int index;		      /* this rank's place in `ranks` */
	uint16_t id;		      /* groups in use at the same time need different ids */
	const struct coll_cost *cost; /* message cost, the same on every member; NULL: default */
	struct coll_parts *parts;     /* used by COLL_HIERARCHICAL, which is a ring if NULL */
};

enum coll_algorithm {
	COLL_AUTO, /* shared memory if all members have it; else the fastest by group->cost */
	COLL_RING,
	COLL_HALVING_DOUBLING,
	COLL_TREE,
	COLL_DIRECT,	  /* slices directly to their owners, sums directly back */
	COLL_FLAT,	  /* an allgather of whole vectors */
	COLL_HIERARCHICAL /* within the parts of the group, then across them */
};

extern const char *const coll_algorithm_names[]; /* NULL-terminated, for option tables */

/* The ranks 0 .. world-1 as group 0. The caller provides the array ranks[world]. */
struct group group_world(int *ranks, int world, int rank);
int group_index(const struct group *group, int rank); /* index of a member */
/* The rank `distance` places after this one, or before it. */
int group_neighbour(const struct group *group, int distance);
/* Parts of one group; also caches state of its collectives. Borrows `partition`. */
struct coll_parts *coll_parts_new(const struct partition *partition);
void coll_parts_free(struct coll_parts *parts); /* may be NULL */
/* The members of each host, in the order of the group. */
void group_by_host(struct partition *out, const struct group *group, const struct net *net);

/* x[count] becomes the sum over the group. In place. */
int coll_allreduce(struct net *net, const struct group *group, enum coll_algorithm algorithm,
		   float *x, size_t count, struct error *err);

struct coll_span {
	float *x;
	size_t count;
};
/* Sums several vectors at the latency of one, with the bits of a coll_allreduce for each. Needs
 * memory for a copy of up to COLL_WINDOW_MAX bytes, and sends fewer than group->count floats of
 * padding for each vector. */
int coll_allreduce_many(struct net *net, const struct group *group, enum coll_algorithm algorithm,
			const struct coll_span *spans, size_t count, struct error *err);
/* The same for coll_reduce_scatter and coll_allgather. */
int coll_reduce_scatter_many(struct net *net, const struct group *group,
			     const struct coll_span *spans, size_t count, struct error *err);
int coll_allgather_many(struct net *net, const struct group *group, const struct coll_span *spans,
			size_t count, struct error *err);

/* Receives a piece x[count] of a span, to be summed over its owners, one from each part. */
typedef void coll_across(void *arg, const struct group *owners, float *x, size_t count);
/* COLL_HIERARCHICAL in two halves; group->parts must be set. The first sums within the parts, and
 * calls `across` for this rank's pieces. Their sums must be complete before the second half. */
int coll_across_begin(struct net *net, const struct group *group, const struct coll_span *spans,
		      size_t count, coll_across *across, void *arg, struct error *err);
int coll_across_end(struct net *net, const struct group *group, const struct coll_span *spans,
		    size_t count, struct error *err);
int coll_parts_count(const struct coll_parts *parts); /* NULL: one part */

/* The slice (lib/base/slice.h) of this rank in x[count] becomes the sum; the rest of x is scratch
 * afterwards. */
int coll_reduce_scatter(struct net *net, const struct group *group, float *x, size_t count,
			struct error *err);
/* Every rank contributes its slice of x[count] and receives all others. */
int coll_allgather(struct net *net, const struct group *group, float *x, size_t count,
		   struct error *err);
/*
 * Every rank contributes `length` bytes at `mine`, of individual length; *all (caller frees) has
 * them in group order, lengths[i] bytes each, from starts[i] on. The caller provides both arrays,
 * [count].
 */
int coll_allgather_bytes(struct net *net, const struct group *group, const void *mine,
			 size_t length, unsigned char **all, size_t *starts, size_t *lengths,
			 struct error *err);
int coll_broadcast(struct net *net, const struct group *group, int root_index, void *bytes,
		   size_t length, struct error *err);
int coll_barrier(struct net *net, const struct group *group, struct error *err);

#endif

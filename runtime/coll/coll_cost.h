/*
 * Cost model: predicted time of an allreduce by messages, after Hockney (1994): a message of m
 * bytes takes alpha + beta * m; applied to algorithms as in Thakur, Rabenseifner and Gropp,
 * "Optimization of Collective Communication Operations in MPICH" (2005). Pure functions.
 */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_COST_H
#define DSTRAIN_RUNTIME_COLL_COLL_COST_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/coll/coll.h"

struct coll_cost {
	double alpha_s;	  /* latency until the first byte */
	double beta_s;	  /* time per further byte */
	double message_s; /* part of alpha_s that is a rank's own work, added for each of several
			     simultaneous messages */
	bool one_host;	  /* no links: all members compete for the same processors */
	/* On long paths, beta_s is that of sending to all members at once, and this is that of
	 * sending to one. They differ where pairs have limits of their own, or share an uplink. 0:
	 * beta_s. */
	double ring_beta_s;
	double stream_bytes; /* the least net_stream_bytes of the members; 0: use all connections */
};

#define COLL_FAR_S 4e-3 /* one-way latency from which a path counts as long */
enum { COLL_WINDOW_MAX = 64 << 20 };

/* Defaults for a local network, before any measurement. */
extern const struct coll_cost coll_cost_default;
const struct coll_cost *coll_cost_of(const struct group *group); /* its own, or the default */
bool coll_is_far(const struct group *group);			 /* its slowest path is long */
/* True if a reduce-scatter or allgather of `bytes` in all sends directly instead of in a ring. */
bool coll_goes_direct(const struct group *group, size_t bytes);

/* Sizes for pipelining, the same on all members. They never affect a result. */

/* Bytes that each of n - 1 senders may have in flight to one receiver, so that together they do not
 * overflow a shallow queue on a slow link with short latency. 0: no limit is needed. */
size_t coll_incast_limit(double alpha_s, double bytes_per_s, int n);
/* Number of connections to use for `bytes` to each of `peers` peers, if there are as many. */
size_t coll_streams(const struct group *group, size_t bytes, int peers);
/* Bytes of one message of a long transfer. */
size_t coll_segment(const struct group *group);
/* Number of transfers of `bytes` each to keep in flight, at most `all`. */
size_t coll_depth(const struct group *group, size_t bytes, size_t all);

/* Predicted seconds for `bytes` of floats on n ranks; separate functions for tests. */
double coll_cost_ring(const struct coll_cost *cost, int n, size_t bytes);
double coll_cost_direct(const struct coll_cost *cost, int n, size_t bytes);
double coll_cost_flat(const struct coll_cost *cost, int n, size_t bytes);
/* COLL_FLAT takes log2(n) steps instead of n - 1 simultaneous messages. Always within a host, where
 * each message costs the time of a processor that another rank needs. */
bool coll_cost_doubles(const struct coll_cost *cost, int n);

/*
 * The fastest algorithm. Never a ring within a host: it would save links, which are not used there,
 * and each of its steps waits for a neighbour that may lack a processor, which the model does not
 * include.
 */
enum coll_algorithm coll_cost_best(const struct coll_cost *cost, int n, size_t bytes);
/* Number of children in the fastest tree for a broadcast in messages of `segment` bytes. */
int coll_cost_fanout(const struct coll_cost *cost, int n, size_t bytes, size_t segment);

#endif

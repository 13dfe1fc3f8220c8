/*
 * Cost model: predicted time of an allreduce by messages, after Hockney (1994): a message of m
 * bytes takes alpha + beta * m; applied to algorithms as in Thakur, Rabenseifner and Gropp,
 * "Optimization of Collective Communication Operations in MPICH" (2005). Pure functions.
 */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_COST_H
#define DSTRAIN_RUNTIME_COLL_COLL_COST_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/plan/cost_work.h"
#include "runtime/coll/coll.h"

struct coll_cost {
	double alpha_s;	  /* latency until the first byte */
	double beta_s;	  /* time per additional byte */
	double message_s; /* CPU overhead within alpha_s, paid for each of several concurrent
			     messages */
	bool one_host;	  /* no network links; all members share the same CPUs */
	/* On long paths, beta_s applies to sending to all members at once, and this field to
	 * sending to a single member. They differ with per-pair limits or a shared uplink. 0: same
	 * as beta_s. */
	double ring_beta_s;
	double stream_bytes; /* minimum net_stream_bytes of the members; 0: use all connections */
};

/* Defaults for a local network, before any measurement. */
extern const struct coll_cost coll_cost_default;
const struct coll_cost *coll_cost_of(const struct group *group); /* the group's, or the default */
bool coll_is_far(const struct group *group);			 /* its slowest path is long */
/* True if a reduce-scatter or allgather of `bytes` in total uses direct sends instead of a ring. */
bool coll_goes_direct(const struct group *group, size_t bytes);

/* Sizes for pipelining, the same on all members. They never affect a result. */

/* Bytes that each of n - 1 senders may have in flight to one receiver, so that together they do not
 * overflow a shallow queue on a slow link with short latency. 0: no limit is needed. */
size_t coll_incast_limit(double alpha_s, double bytes_per_s, int n);
/* Returns the desired number of connections for sending `bytes` to each of `peers` peers. */
size_t coll_streams(const struct group *group, size_t bytes, int peers);
/* Returns the segment size in bytes for long transfers. */
size_t coll_segment(const struct group *group);
/* Number of transfers of `bytes` each to keep in flight, at most `all`. */
size_t coll_depth(const struct group *group, size_t bytes, size_t all);

/* Predicted seconds for `bytes` of floats on n ranks; separate functions for tests. */
double coll_cost_ring(const struct coll_cost *cost, int n, size_t bytes);
double coll_cost_direct(const struct coll_cost *cost, int n, size_t bytes);
double coll_cost_flat(const struct coll_cost *cost, int n, size_t bytes);
/* True if COLL_FLAT uses log2(n) doubling steps instead of n - 1 concurrent messages. Always true
 * within a host, where each message takes CPU time from another rank. */
bool coll_cost_doubles(const struct coll_cost *cost, int n);

/*
 * Returns the fastest algorithm. Never chooses a ring within a host: there is no link bandwidth to
 * save, and each step waits for a neighbour that may be descheduled, which the model ignores.
 */
enum coll_algorithm coll_cost_best(const struct coll_cost *cost, int n, size_t bytes);
/* Number of children in the fastest tree for a broadcast in messages of `segment` bytes. */
int coll_cost_fanout(const struct coll_cost *cost, int n, size_t bytes, size_t segment);

#endif

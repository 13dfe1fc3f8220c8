/*
 * The rules by which ranks choose the algorithms and sizes of collectives. The planner applies the
 * same rules. A message of m bytes takes alpha + beta * m (Hockney, 1994), which is applied to
 * algorithms as in Thakur, Rabenseifner and Gropp, "Optimization of Collective Communication
 * Operations in MPICH" (2005). Pure.
 */
#ifndef DSTRAIN_LIB_PLAN_COLL_RULES_H
#define DSTRAIN_LIB_PLAN_COLL_RULES_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/plan/cost_work.h"

enum coll_algorithm {
	COLL_AUTO, /* shared memory if all members have it; else the fastest by group->cost */
	COLL_RING,
	COLL_HALVING_DOUBLING,
	COLL_TREE,
	COLL_DIRECT,	   /* slices directly to their owners, sums directly back */
	COLL_FLAT,	   /* an allgather of whole vectors */
	COLL_HIERARCHICAL, /* within the parts of the group, then across them */
	COLL_SPANNING_TREE /* pipelined along the tree of a plan */
};

struct coll_cost {
	double alpha_s;	  /* latency until the first byte */
	double beta_s;	  /* time per additional byte */
	double message_s; /* CPU overhead within alpha_s, paid for each of several concurrent
			     messages */
	bool one_host;	  /* no network links; all members share the same CPUs */
	/* On long or planned paths, beta_s applies to sending to all members at once, and this
	 * field to sending to a single member. They differ with per-pair limits or a shared uplink.
	 * 0: same as beta_s. */
	double ring_beta_s;
	double stream_bytes; /* minimum net_stream_bytes of the members; 0: use all connections */
};

/* Defaults for a local network, before any measurement. */
extern const struct coll_cost coll_cost_default;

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

/* Returns the bytes that a rank keeps in flight. */
size_t coll_cost_window(const struct coll_cost *cost);
/* Returns the segment size in bytes for long transfers. */
size_t coll_cost_segment(const struct coll_cost *cost);
/* Returns the segment size of COLL_SPANNING_TREE for a vector, both in bytes. */
size_t coll_cost_tree_segment(size_t bytes);
/* Returns the number of batches in which to send `count` floats that take `float_s` each, or 0 to
 * send each bucket of at least `bucket` floats separately. */
size_t coll_cost_batches(const struct coll_cost *cost, double float_s, double count, double bucket);

/* Algorithms of runtime/coll/coll_sparse.h. */
enum coll_sparse_algorithm {
	COLL_SPARSE_AUTO,		/* the fastest by group->cost, after an exchange of sizes */
	COLL_SPARSE_RECURSIVE_DOUBLING, /* partial sums, to partners at doubling distances */
	COLL_SPARSE_SPLIT_ALLGATHER	/* slices to their owners, sums to all */
};

/* Expected number of pairs in a sum of n vectors with `count` independently placed pairs each. This
 * overestimates for correlated vectors, such as gradients. */
double coll_sparse_fill(size_t space, double count, int n);

/* Cost if each of n members has `count` pairs. */
struct coll_sparse_cost {
	enum coll_sparse_algorithm algorithm;
	double seconds;
	double bytes; /* sent by all members together */
};
/* Returns the cost of the algorithm; for AUTO, the fastest algorithm and its cost. Pure. */
struct coll_sparse_cost coll_sparse_cost(const struct coll_cost *cost, int n,
					 enum coll_sparse_algorithm algorithm, size_t space,
					 double count);

/* A compressed vector. Its messages cannot be added in transit. */
struct coll_payload {
	double bytes, sum_bytes; /* of a member's message, and of the encoded sum */
	size_t count, chosen;	 /* coordinates; those in a message, or `count` if it is dense */
	bool loses_sums;	 /* encoding the sum again would drop most of it */
};

enum coll_method {
	COLL_METHOD_GATHER, /* allgather of whole messages */
	COLL_METHOD_OWNERS, /* each slice is summed by its owner, then gathered */
	COLL_METHOD_SPARSE  /* index-value pairs, merged */
};

/* Returns the fastest method on a fixed reference network, because the methods round differently.
 */
enum coll_method coll_cost_method(const struct coll_payload *payload, int n);

#endif

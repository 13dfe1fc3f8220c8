/* Pipelined transfer, the basis of all collectives on floats. */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_FLOW_H
#define DSTRAIN_RUNTIME_COLL_COLL_FLOW_H

#include <stddef.h>
#include <stdint.h>

struct error;
struct group;
struct net;
struct net_request;

/* Message kind, which is combined with the group's id to form the tag. */
enum coll_kind {
	COLL_ALLREDUCE = 1,
	COLL_REDUCE_SCATTER,
	COLL_ALLGATHER,
	COLL_LENGTHS,
	COLL_BYTES,
	COLL_SLICES,
	COLL_SUMS,
	COLL_BROADCAST,
	COLL_BARRIER,
	COLL_MEASURE,
	COLL_PAIRS,
	COLL_FORWARD, /* activations between pipeline stages */
	COLL_BACKWARD
};

/* State of a collective. */
struct coll_call {
	struct net *net;
	const struct group *group;
	enum coll_kind kind;
};

uint64_t coll_tag(const struct coll_call *call);
/* The tag of segment k of a transfer with `peer`: segments alternate between up to `streams`
 * connections (coll_streams). */
uint64_t coll_segment_tag(const struct coll_call *call, int peer, size_t k, size_t streams);

/* Like net_wait_all, but the first failure aborts the net and thereby the other waits. Otherwise
 * messages of an incomplete collective could be mistaken for those of the next. */
int coll_wait(struct net *net, struct net_request *requests, size_t count, struct error *err);

/* Sends `length` bytes to rank `to`, and receives as many from rank `from`. Fails like coll_wait.
 */
int coll_sendrecv(const struct coll_call *call, int to, int from, const void *out, void *in,
		  size_t length, struct error *err);
/* The same with the members `distance` places after and before this one. */
int coll_shift(const struct coll_call *call, int distance, const void *out, void *in, size_t length,
	       struct error *err);

/* A window of up to `capacity` messages in flight, completed in posting order. */
struct coll_lane {
	struct net_request *requests;
	size_t capacity, posted, finished;
};

struct coll_lane coll_lane_new(size_t capacity);
struct net_request *coll_lane_next(struct coll_lane *lane); /* the caller posts it */
/* Completes the oldest `count` messages, or all if there are fewer. */
int coll_lane_wait(struct net *net, struct coll_lane *lane, size_t count, struct error *err);
/* Completes all messages and releases the lanes. Aborts the net if `status` is -1 or a message
 * fails, and then returns -1. */
int coll_lanes_end(struct net *net, struct coll_lane *lanes, size_t count, int status,
		   struct error *err);

enum { COLL_NOBODY = -1 };

/*
 * x is divided into slices. Step s sends slice first - s to rank `to`, while slice first - s - 1 is
 * received from rank `from`, is added to this rank's (in the first `adds` steps) or replaces it,
 * and is sent in step s + 1. Slice numbers are modulo `slices`.
 */
struct coll_flow {
	int to, from; /* ranks, or COLL_NOBODY */
	float *x;
	size_t count;
	int slices, first, steps, adds;
};

/* A failure aborts the net. */
int coll_flow_run(const struct coll_call *call, const struct coll_flow *flow, struct error *err);
/* Transfers all of x in one direction. The receiver adds it if `adds` is 1, or else overwrites. */
int coll_flow_pass(const struct coll_call *call, int to, int from, int adds, float *x, size_t count,
		   struct error *err);

#endif

/*
 * Allreduce without a ring: n - 1 simultaneous messages instead of successive ones. Thakur,
 * Rabenseifner and Gropp, "Optimization of Collective Communication Operations in MPICH" (2005),
 * call the halves of `direct` pairwise exchange; here no pair waits for another. Each member
 * sends to the others in turn, a segment at a time and starting with its successor, so that no
 * receiver is the target of all at once.
 */
#include "runtime/coll/coll_direct.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/coll/group.h"
#include "runtime/device/cpu.h"
#include "runtime/transport/transport.h"

enum { NEAR_SEGMENT = 256 << 10 }; /* bytes added at a time if latency is short */

enum lane_number { ADDENDS_OUT, ADDENDS_IN, SUMS_OUT, SUMS_IN, LANES };

/* Messages in flight, and buffers: vectors of `width` floats. */
struct traffic {
	const struct coll_call *call;
	struct coll_lane lanes[LANES]; /* n - 1 messages for each segment */
	float *own;		       /* a copy of this rank's vector, for coll_direct_double */
	float *arrivals;	       /* follows `own`: received summands */
	const float **addends;
	size_t streams;
	bool paired; /* the arrivals are ordered by the exclusive or of the two members' indices */
	size_t width, depth; /* depth: segments in flight */
};

static struct traffic coll_direct_begin(const struct coll_call *call, size_t width, size_t depth)
{
	size_t others = (size_t)call->group->count - 1;
	struct traffic traffic = { .call = call, .width = width, .depth = depth, .streams = 1 };

	for (size_t i = 0; i < LANES; i++)
		traffic.lanes[i] = coll_lane_new(depth * others);
	traffic.own = xmalloc((1 + depth * others) * width * sizeof(float));
	traffic.arrivals = traffic.own + width;
	traffic.addends = xcalloc(others + 1, sizeof(*traffic.addends));
	return traffic;
}

static int coll_direct_end(struct traffic *traffic, int status, struct error *err)
{
	status = coll_lanes_end(traffic->call->net, traffic->lanes, LANES, status, err);
	free(traffic->own);
	free(traffic->addends);
	return status;
}

/* The member i places after this one, i from 1. */
static int member(const struct traffic *traffic, int i)
{
	return (traffic->call->group->index + i) % traffic->call->group->count;
}

/* Summand for segment k from the member i places after this one. */
static float *arrival(const struct traffic *traffic, int k, int i)
{
	size_t others = (size_t)traffic->call->group->count - 1;

	return traffic->arrivals +
	       ((size_t)k % traffic->depth * others + (size_t)(i - 1)) * traffic->width;
}

/* Sums have their own tag: a sum may be sent before the next summand. */
static uint64_t lane_tag(const struct traffic *traffic, enum lane_number number, int peer, int k)
{
	struct coll_call call = *traffic->call;

	if (number == SUMS_OUT || number == SUMS_IN)
		call.kind = COLL_ALLGATHER;
	return coll_segment_tag(&call, peer, (size_t)k, traffic->streams);
}

/* Posts a message of segment k with the member i places after this one. */
static void post(struct traffic *traffic, enum lane_number number, int k, int i, float *x,
		 size_t count)
{
	struct net_request *request = coll_lane_next(&traffic->lanes[number]);
	int peer = traffic->call->group->ranks[member(traffic, i)];
	uint64_t tag = lane_tag(traffic, number, peer, k);

	if (number == ADDENDS_OUT || number == SUMS_OUT)
		net_post_send(traffic->call->net, peer, tag, x, count * sizeof(*x), request);
	else
		net_post_recv(traffic->call->net, peer, tag, x, count * sizeof(*x), request);
}

/* Completes the oldest n - 1 messages. */
static int wait_lane(struct traffic *traffic, enum lane_number number, struct error *err)
{
	return coll_lane_wait(traffic->call->net, &traffic->lanes[number],
			      (size_t)traffic->call->group->count - 1, err);
}

/*
 * Adds the received summands of segment k to x, which belongs to slice `slice` of this rank's
 * vector, in the ring's order: from the slice's next member round to its owner. `skip`: offset in
 * the received vectors.
 */
static void sum(struct traffic *traffic, int slice, int k, size_t skip, float *x, size_t count)
{
	int n = traffic->call->group->count, mine = traffic->call->group->index;

	for (int j = 0; j < n; j++) {
		int theirs = (slice + 1 + j) % n;
		int from = traffic->paired ? theirs ^ mine : (theirs - mine + n) % n;

		traffic->addends[j] = from == 0 ? x : arrival(traffic, k, from) + skip;
	}
	cpu_sum(x, traffic->addends, (size_t)n, count);
}

/* A vector whose slices are divided into segments. */
struct vector {
	float *x;
	size_t count;
	int segments, phases;
};

/* Segment k of the slice of the member i places after this one, or of this one's (i = 0). */
static float *segment_of(const struct traffic *traffic, const struct vector *vector, int k, int i,
			 size_t *length)
{
	size_t whole, start, n = (size_t)traffic->call->group->count;

	start = slice_start(vector->count, n, (size_t)member(traffic, i), &whole);
	return vector->x + start + slice_start(whole, (size_t)vector->segments, (size_t)k, length);
}

/* Sends segments k of the other members' slices to their owners. */
static void coll_direct_scatter(struct traffic *traffic, const struct vector *vector, int k)
{
	int n = traffic->call->group->count;
	size_t length;
	float *x;

	if (k >= vector->segments || !(vector->phases & COLL_SCATTERS))
		return;
	segment_of(traffic, vector, k, 0, &length);
	for (int i = 1; i < n; i++)
		post(traffic, ADDENDS_IN, k, i, arrival(traffic, k, i), length);
	for (int i = 1; i < n; i++) {
		x = segment_of(traffic, vector, k, i, &length);
		post(traffic, ADDENDS_OUT, k, i, x, length);
	}
}

/* Adds up segment k of this rank's slice and sends it; receives the others' sums. */
static int add_and_gather(struct traffic *traffic, const struct vector *vector, int k,
			  struct error *err)
{
	int n = traffic->call->group->count, mine = traffic->call->group->index;
	bool gathers = vector->phases & COLL_GATHERS;
	size_t length, theirs;
	float *own = segment_of(traffic, vector, k, 0, &length), *x;

	if (wait_lane(traffic, ADDENDS_OUT, err) < 0)
		return -1;
	for (int i = 1; i < n && gathers; i++) {
		x = segment_of(traffic, vector, k, i, &theirs);
		post(traffic, SUMS_IN, k, i, x, theirs);
	}
	if (wait_lane(traffic, ADDENDS_IN, err) < 0)
		return -1;
	if (vector->phases & COLL_SCATTERS)
		sum(traffic, mine, k, 0, own, length);
	for (int i = 1; i < n && gathers; i++)
		post(traffic, SUMS_OUT, k, i, own, length);
	return 0;
}

static int wait_sums(struct traffic *traffic, struct error *err)
{
	if (wait_lane(traffic, SUMS_IN, err) < 0)
		return -1;
	return wait_lane(traffic, SUMS_OUT, err);
}

/* All members have the same number of segments: that of the longest slice, the first one. */
int coll_direct_phases(const struct coll_call *call, int phases, float *x, size_t count,
		       struct error *err)
{
	const struct group *group = call->group;
	size_t segment = coll_is_far(group) ? coll_segment(group) : NEAR_SEGMENT, longest, width;
	struct vector vector = { .x = x, .count = count, .phases = phases };
	struct traffic traffic;
	int depth, status = 0;

	slice_start(count, (size_t)group->count, 0, &longest);
	vector.segments = (int)slice_pieces(longest, segment / sizeof(*x));
	slice_start(longest, (size_t)vector.segments, 0, &width);
	depth = (int)coll_depth(group, ((size_t)group->count - 1) * segment,
				(size_t)vector.segments);
	if (coll_cost_of(group)->one_host && depth > 2)
		depth = 2; /* enough to keep the ranks busy; more would overflow the cache */
	traffic = coll_direct_begin(call, width, (size_t)depth);
	traffic.streams = coll_streams(group, longest * sizeof(*x), group->count - 1);
	for (int k = 0; k < depth; k++)
		coll_direct_scatter(&traffic, &vector, k);
	for (int k = 0; k < vector.segments && status == 0; k++) {
		if (k >= depth)
			status = wait_sums(&traffic, err);
		if (status == 0)
			status = add_and_gather(&traffic, &vector, k, err);
		if (status == 0)
			coll_direct_scatter(&traffic, &vector, k + depth);
	}
	return coll_direct_end(&traffic, status, err);
}

int coll_direct(const struct coll_call *call, float *x, size_t count, struct error *err)
{
	return coll_direct_phases(call, COLL_SCATTERS | COLL_GATHERS, x, count, err);
}

/* Exchanges whole vectors with all members at the same time. */
static int coll_direct_exchange(struct traffic *traffic, float *x, size_t count, struct error *err)
{
	int n = traffic->call->group->count;

	for (int i = 1; i < n; i++)
		post(traffic, ADDENDS_IN, 0, i, arrival(traffic, 0, i), count);
	for (int i = 1; i < n; i++)
		post(traffic, ADDENDS_OUT, 0, i, x, count);
	if (wait_lane(traffic, ADDENDS_IN, err) < 0)
		return -1;
	return wait_lane(traffic, ADDENDS_OUT, err);
}

/*
 * The same with fewer messages: after the round with distance d this rank has the vectors of the
 * 2 d members from itself on. Bruck et al., "Efficient Algorithms for All-to-All Communications in
 * Multiport Message-Passing Systems" (1997). If n is a power of two, members exchange in pairs
 * instead: each waits for one other, and its message carries TCP's acknowledgement.
 */
static int coll_direct_double(struct traffic *traffic, const float *x, size_t count,
			      struct error *err)
{
	const struct coll_call *call = traffic->call;
	const struct group *group = call->group;
	int n = group->count;

	traffic->paired = n == cost_doubling_members(n);
	memcpy(traffic->own, x, count * sizeof(*x));
	for (int distance = 1; distance < n; distance *= 2) {
		size_t vectors = (size_t)(distance < n - distance ? distance : n - distance);
		int from = traffic->paired ? group->ranks[group->index ^ distance]
					   : group_neighbour(group, distance);
		int to = traffic->paired ? from : group_neighbour(group, -distance);

		if (coll_sendrecv(call, to, from, traffic->own, arrival(traffic, 0, distance),
				  vectors * count * sizeof(*x), err) < 0)
			return -1;
	}
	return 0;
}

int coll_flat(const struct coll_call *call, float *x, size_t count, struct error *err)
{
	const struct coll_cost *cost = coll_cost_of(call->group);
	int n = call->group->count, status;
	struct traffic traffic = coll_direct_begin(call, count, 1);

	if (coll_cost_doubles(cost, n))
		status = coll_direct_double(&traffic, x, count, err);
	else
		status = coll_direct_exchange(&traffic, x, count, err);
	for (int slice = 0; slice < n && status == 0; slice++) {
		size_t length, start = slice_start(count, (size_t)n, (size_t)slice, &length);

		sum(&traffic, slice, 0, start, x + start, length);
	}
	return coll_direct_end(&traffic, status, err);
}

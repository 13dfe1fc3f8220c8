/* Pipelined transfer, the basis of all collectives on floats. */
#include "runtime/coll/coll_flow.h"

#include <assert.h>
#include <math.h>
#include <stdbool.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/group.h"
#include "runtime/device/cpu.h"
#include "runtime/transport/transport.h"

enum { RECEIVES, SENDS, LANES };
enum { NEAR_RECEIVES = 16 }; /* limits the scratch memory on a short path */

/* Slices are sent in segments: an item is a segment in a step. Item k sends the data that item k -
 * segments has received. */
struct work {
	const struct coll_call *call;
	const struct coll_flow *flow;
	int segments;
	struct coll_lane lanes[LANES];
	float *scratch; /* a segment of `width` floats for each posted receive */
	size_t width, streams;
};

struct piece {
	float *x;
	size_t count;
};

uint64_t coll_tag(const struct coll_call *call)
{
	return call->group->id << 8 | call->kind;
}

uint64_t coll_segment_tag(const struct coll_call *call, int peer, size_t k, size_t streams)
{
	return NET_TAG_STREAM(coll_tag(call),
			      k % numbers_min(streams, (size_t)net_streams(call->net, peer)));
}

int coll_wait(struct net *net, struct net_request *requests, size_t count, struct error *err)
{
	struct error later;
	int status = 0;

	for (size_t i = 0; i < count; i++) {
		if (net_wait(net, &requests[i], status ? &later : err) == 0 || status < 0)
			continue;
		status = -1;
		net_revoke(net, err->text);
	}
	return status;
}

int coll_sendrecv(const struct coll_call *call, int to, int from, const void *out, void *in,
		  size_t length, struct error *err)
{
	struct net_request requests[2];

	net_post_recv(call->net, from, coll_tag(call), in, length, &requests[0]);
	net_post_send(call->net, to, coll_tag(call), out, length, &requests[1]);
	return coll_wait(call->net, requests, 2, err);
}

int coll_shift(const struct coll_call *call, int distance, const void *out, void *in, size_t length,
	       struct error *err)
{
	return coll_sendrecv(call, group_neighbour(call->group, distance),
			     group_neighbour(call->group, -distance), out, in, length, err);
}

struct coll_lane coll_lane_new(size_t capacity)
{
	return (struct coll_lane){ xmalloc(capacity * sizeof(struct net_request)), capacity };
}

struct net_request *coll_lane_next(struct coll_lane *lane)
{
	assert(lane->posted - lane->finished < lane->capacity);
	return &lane->requests[lane->posted++ % lane->capacity];
}

int coll_lane_wait(struct net *net, struct coll_lane *lane, size_t count, struct error *err)
{
	for (; count > 0 && lane->finished < lane->posted; count--)
		if (net_wait(net, &lane->requests[lane->finished++ % lane->capacity], err) < 0)
			return -1;
	return 0;
}

/* Messages of an incomplete collective would be mistaken for those of the next one, so the net must
 * not be used after a failure. The abort also returns the buffers at once. */
int coll_lanes_end(struct net *net, struct coll_lane *lanes, size_t count, int status,
		   struct error *err)
{
	struct error ignored;

	for (size_t i = 0; i < count && status == 0; i++)
		status = coll_lane_wait(net, &lanes[i], SIZE_MAX, err);
	if (status < 0)
		net_revoke(net, err->text);
	for (size_t i = 0; i < count; i++) {
		while (coll_lane_wait(net, &lanes[i], SIZE_MAX, &ignored) < 0)
			;
		free(lanes[i].requests);
	}
	return status;
}

/* The piece that an item sends. */
static struct piece piece_of(const struct work *work, int item)
{
	const struct coll_flow *flow = work->flow;
	int slice = (flow->first - item / work->segments) % flow->slices;
	size_t length, start;

	if (slice < 0)
		slice += flow->slices;
	start = slice_start(flow->count, flow->slices, slice, &length);
	start += slice_start(length, work->segments, item % work->segments, &length);
	return (struct piece){ flow->x + start, length };
}

static bool is_added(const struct work *work, int item)
{
	return work->flow->from != COLL_NOBODY && item / work->segments < work->flow->adds;
}

static float *receive_buffer(const struct work *work, int item)
{
	if (is_added(work, item))
		return work->scratch + (size_t)item % work->lanes[RECEIVES].capacity * work->width;
	return piece_of(work, item + work->segments).x;
}

static void post_send(struct work *work, int item)
{
	struct piece piece = piece_of(work, item);

	if (work->flow->to != COLL_NOBODY)
		net_post_send(
			work->call->net, work->flow->to,
			coll_segment_tag(work->call, work->flow->to, (size_t)item, work->streams),
			piece.x, piece.count * sizeof(float), coll_lane_next(&work->lanes[SENDS]));
}

static void post_receive(struct work *work, int item)
{
	struct piece piece = piece_of(work, item + work->segments);

	if (work->flow->from != COLL_NOBODY)
		net_post_recv(
			work->call->net, work->flow->from,
			coll_segment_tag(work->call, work->flow->from, (size_t)item, work->streams),
			receive_buffer(work, item), piece.count * sizeof(float),
			coll_lane_next(&work->lanes[RECEIVES]));
}

/* Waits until the item is received and sent, and adds it. */
static int coll_flow_finish(struct work *work, int item, struct error *err)
{
	struct piece piece = piece_of(work, item + work->segments);

	if (coll_lane_wait(work->call->net, &work->lanes[RECEIVES], 1, err) < 0)
		return -1;
	if (is_added(work, item))
		cpu_add(piece.x, receive_buffer(work, item), piece.count);
	return coll_lane_wait(work->call->net, &work->lanes[SENDS], 1, err);
}

/* Returns the floats in a segment. Longer segments need fewer system calls, as long as a slice
 * still has enough of them to overlap, and a fast link passes each one quickly. */
static size_t segment_floats(const struct group *group, const struct coll_flow *flow)
{
	const double most_bytes = 512 << 10, most_s = 2e-3, least_segments = 8;
	double slice = (double)(flow->count * sizeof(float)) / flow->slices;
	double bytes = fmin(slice / least_segments,
			    fmin(most_bytes, most_s / coll_cost_of(group)->beta_s));

	if (coll_is_far(group) || flow->slices == 1)
		bytes = 0;
	return (size_t)fmax((double)coll_segment(group), bytes) / sizeof(float);
}

int coll_flow_run(const struct coll_call *call, const struct coll_flow *flow, struct error *err)
{
	size_t longest, segment = segment_floats(call->group, flow);
	struct work work = { .call = call, .flow = flow };
	int items, sends, receives, lag, status = 0;

	slice_start(flow->count, flow->slices, 0, &longest);
	work.segments = longest > segment ? (int)slice_pieces(longest, segment) : 1;
	work.width = numbers_min(longest, segment);
	work.streams = coll_streams(call->group, longest * sizeof(float), 1);
	items = flow->steps * work.segments;
	/* Item k + segments may be sent once item k is finished. */
	sends = (int)coll_depth(call->group, segment * sizeof(float), (size_t)work.segments);
	/* One item is added while the next one arrives on each connection. An item that arrives
	 * earlier than that is copied once more. */
	receives = flow->from == COLL_NOBODY ? 1 : net_streams(call->net, flow->from) + 1;
	/* On a short path, all that the peer has sent arrives while this rank is still sending. */
	if (flow->from != COLL_NOBODY && !coll_is_far(call->group) && sends > receives)
		receives = (int)numbers_min((size_t)sends, NEAR_RECEIVES) + 1;
	/* Item k is received where item k - lag was sent from, which must be complete. */
	lag = work.segments * (flow->slices - 1);
	receives = lag > 0 && lag < receives ? lag : receives;
	work.lanes[SENDS] = coll_lane_new((size_t)sends);
	work.lanes[RECEIVES] = coll_lane_new((size_t)receives);
	if (is_added(&work, 0))
		work.scratch = xmalloc((size_t)receives * work.width * sizeof(float));
	for (int k = 0; k < receives && k < items; k++)
		post_receive(&work, k);
	for (int k = 0; k < sends && k < items; k++)
		post_send(&work, k);
	for (int k = 0; k < items && (status = coll_flow_finish(&work, k, err)) == 0; k++) {
		if (k + sends < items)
			post_send(&work, k + sends);
		if (k + receives < items)
			post_receive(&work, k + receives);
	}
	status = coll_lanes_end(call->net, work.lanes, LANES, status, err);
	free(work.scratch);
	return status;
}

int coll_flow_pass(const struct coll_call *call, int to, int from, int adds, float *x, size_t count,
		   struct error *err)
{
	struct coll_flow flow = { .to = to,
				  .from = from,
				  .x = x,
				  .count = count,
				  .slices = 1,
				  .steps = 1,
				  .adds = adds };

	return coll_flow_run(call, &flow, err);
}

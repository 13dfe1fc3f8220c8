/*
 * Pipelined allreduce along a spanning tree. Segments are summed on their way to the root while
 * earlier sums return, so all links work at once, in both directions. A second thread forwards the
 * returning sums, because either direction may be ready first.
 */
#include "runtime/coll/coll_spanning.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/system/background.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/device/cpu.h"
#include "runtime/transport/transport.h"

struct neighbours {
	const int *ranks;
	size_t count;
};

/* One direction of the traffic through a rank. */
struct tree_pass {
	const struct coll_call *call;
	struct neighbours from, to;
	bool adds; /* otherwise the received vector replaces x */
	float *x;
	size_t count;
};

static uint64_t tag_of(const struct tree_pass *pass, int peer, size_t segment)
{
	size_t streams = coll_streams(pass->call->group, pass->count * sizeof(float), 1);

	return coll_segment_tag(pass->call, peer, segment, streams);
}

/* Fills the lane with receives. Summands arrive in `scratch`, which has `width` floats for each;
 * with NULL, the values arrive in place. */
static void post_receives(const struct tree_pass *pass, struct coll_lane *in, float *scratch,
			  size_t width)
{
	size_t all = slice_pieces(pass->count, width) * pass->from.count;

	while (in->posted < numbers_min(all, in->finished + in->capacity)) {
		size_t k = in->posted / pass->from.count, start = k * width;
		int peer = pass->from.ranks[in->posted % pass->from.count];
		float *to = scratch ? scratch + in->posted % in->capacity * width : pass->x + start;

		net_post_recv(pass->call->net, peer, tag_of(pass, peer, k), to,
			      numbers_min(width, pass->count - start) * sizeof(float),
			      coll_lane_next(in));
	}
}

static void post_sends(const struct tree_pass *pass, struct coll_lane *out, size_t k, size_t width)
{
	size_t bytes = numbers_min(width, pass->count - k * width) * sizeof(float);

	for (size_t i = 0; i < pass->to.count; i++)
		net_post_send(pass->call->net, pass->to.ranks[i],
			      tag_of(pass, pass->to.ranks[i], k), pass->x + k * width, bytes,
			      coll_lane_next(out));
}

static size_t width_of(const struct tree_pass *pass)
{
	return coll_cost_tree_segment(pass->count * sizeof(float)) / sizeof(float);
}

static int run_pass(void *arg, size_t job, struct error *err)
{
	const struct tree_pass *pass = arg;
	struct net *net = pass->call->net;
	size_t width = width_of(pass);
	size_t segments = slice_pieces(pass->count, width);
	size_t depth = coll_depth(pass->call->group, width * sizeof(float), segments);
	struct coll_lane lanes[] = { coll_lane_new(depth * pass->from.count),
				     coll_lane_new(depth * pass->to.count) };
	struct coll_lane *in = &lanes[0], *out = &lanes[1];
	SCOPED_FREE float *scratch =
		pass->adds ? xmalloc(in->capacity * width * sizeof(float)) : NULL;
	int status = 0;

	(void)job;
	for (size_t k = 0; k < segments && status == 0; k++) {
		size_t count = numbers_min(width, pass->count - k * width), first = in->finished;
		float *x = pass->x + k * width;

		post_receives(pass, in, scratch, width);
		status = coll_lane_wait(net, in, pass->from.count, err);
		for (size_t i = first; i < in->finished && pass->adds && status == 0; i++)
			cpu_add(x, scratch + i % in->capacity * width, count);
		if (status == 0 && k >= depth)
			status = coll_lane_wait(net, out, pass->to.count, err);
		if (status == 0)
			post_sends(pass, out, k, width);
	}
	return coll_lanes_end(net, lanes, ARRAY_SIZE(lanes), status, err);
}

static size_t height_of(const struct group *group)
{
	size_t height = 0;

	for (int rank = 0; rank < group->count; rank++) {
		size_t edges = 0;

		for (int at = rank; group->parents[at] != at; at = group->parents[at])
			edges++;
		if (edges > height)
			height = edges;
	}
	return height;
}

/* Leaves pace the tree, by staying a window ahead of the returning sums. Otherwise a fast branch
 * would take a shared link from the segments that the root is waiting for. */
static int run_leaf(const struct tree_pass *up, const struct tree_pass *down, struct error *err)
{
	const struct coll_call *call = up->call;
	size_t width = width_of(up), segments = slice_pieces(up->count, width);
	size_t per_edge = 2 + coll_cost_window(coll_cost_of(call->group)) / (width * sizeof(float));
	size_t window = numbers_min(2 + per_edge * height_of(call->group), segments);
	struct coll_lane lanes[] = { coll_lane_new(window), coll_lane_new(window) };
	int status = 0;

	for (size_t k = 0; k < segments && status == 0; k++) {
		post_receives(down, &lanes[0], NULL, width);
		post_sends(up, &lanes[1], k, width);
		for (size_t i = 0; i < ARRAY_SIZE(lanes) && k + 1 >= window && status == 0; i++)
			status = coll_lane_wait(call->net, &lanes[i], 1, err);
	}
	return coll_lanes_end(call->net, lanes, ARRAY_SIZE(lanes), status, err);
}

static int run_inner(struct tree_pass *up, struct tree_pass *down, struct error *err)
{
	struct background *thread = background_new(run_pass, down, err);
	int status;

	if (!thread) {
		net_revoke(up->call->net, err->text);
		return -1;
	}
	background_add(thread);
	status = run_pass(up, 0, err);
	if (status == 0)
		status = background_wait(thread, 1, err);
	background_free(thread);
	return status;
}

/* The sum needs its own buffer, because the transport may still hold a segment that was sent. */
static int run_both_passes(struct tree_pass *up, struct error *err)
{
	SCOPED_FREE float *sum = xmalloc(up->count * sizeof(*sum));
	struct tree_pass down = { up->call, up->to, up->from, false, sum, up->count };
	int status = up->from.count ? run_inner(up, &down, err) : run_leaf(up, &down, err);

	if (status == 0)
		memcpy(up->x, sum, up->count * sizeof(*sum));
	return status;
}

int coll_spanning(const struct coll_call *call, float *x, size_t count, struct error *err)
{
	const struct group *group = call->group;
	int rank = group->ranks[group->index], status = 0;
	bool is_root = group->parents[rank] == rank;
	SCOPED_FREE int *children = xcalloc((size_t)group->count, sizeof(*children));
	struct tree_pass up = { call, { children, 0 }, { &group->parents[rank], 1 }, true };

	for (int other = 0; other < group->count; other++)
		if (other != rank && group->parents[other] == rank)
			children[up.from.count++] = other;
	if (is_root)
		up.to = up.from;
	for (size_t start = 0; start < count && status == 0; start += up.count) {
		up.x = x + start;
		up.count = numbers_min(count - start, COST_WINDOW_MAX / sizeof(*x));
		status = is_root ? run_pass(&up, 0, err) : run_both_passes(&up, err);
	}
	return status;
}

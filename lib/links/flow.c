/*
 * Max-min fair rates by progressive filling, and the finish times of flows. All flows grow at the
 * same pace; the first full segment freezes those that cross it, and so on. When a flow ends, only
 * flows at least as fast as it can change: up to its rate, filling is the same without it.
 */
#include "lib/links/flow.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"

/* Times and rates this near are the same: sums of rates are not exact. */
static const double near = 1e-9;

/* Heap, earliest event first. The caller skips outdated events. */
struct event {
	double at;
	int what;
};
struct queue {
	struct event *events;
	size_t count, room;
};

/* A flow's hops over a segment. */
struct crossing {
	int segment, flow, hops;
};

/* A flow that is under way. */
struct runner {
	double rate, cap;
	double left, since, finish; /* bytes left at the time `since`; time when none are */
	int limit, cap_limit;
	bool growing, done;
};

struct flow_net {
	const struct links *links;
	struct segment_index index;

	/* Arrays of one call, reused by the next. */
	struct runner *runners;
	int *begin; /* [flows + 1] of a flow's crossings */
	struct crossing *crossings;
	int *members; /* crossings again, in the order of the segments */
	int *todo;    /* flows to be filled */
	size_t runner_room, begin_room, crossing_room, member_room, todo_room, todo_count;
	struct queue limits, ends;

	/* [segments] */
	double *used;			  /* bytes per second */
	int *growing;			  /* hops of flows that grow */
	int *member_begin, *member_count; /* in `members`; ended flows are removed */
	int *seen, *last;		  /* the stamp of the last visit; the crossing then */
	int *path;			  /* segments of one hop */
	int stamp;
	int *near_by, near_count; /* segments seen in this round */
};

/* Grows an array to `count` entries or more, keeping its contents. */
static void *roomy(void *array, size_t *room, size_t count, size_t bytes)
{
	if (count <= *room)
		return array;
	*room = count > 2 * *room ? count : 2 * *room;
	return xrealloc(array, *room, bytes);
}

static bool is_before(struct event a, struct event b)
{
	return a.at < b.at || (a.at == b.at && a.what < b.what);
}

static void queue_push(struct queue *queue, double at, int what)
{
	struct event event = { at, what };
	size_t i = queue->count++;

	queue->events = roomy(queue->events, &queue->room, queue->count, sizeof(event));
	for (; i > 0 && is_before(event, queue->events[(i - 1) / 2]); i = (i - 1) / 2)
		queue->events[i] = queue->events[(i - 1) / 2];
	queue->events[i] = event;
}

static struct event queue_pop(struct queue *queue)
{
	struct event first = queue->events[0], moved = queue->events[--queue->count];
	size_t i = 0, child;

	while ((child = 2 * i + 1) < queue->count) {
		if (child + 1 < queue->count &&
		    is_before(queue->events[child + 1], queue->events[child]))
			child++;
		if (!is_before(queue->events[child], moved))
			break;
		queue->events[i] = queue->events[child];
		i = child;
	}
	queue->events[i] = moved;
	return first;
}

struct flow_net *flow_net_new(const struct links *links)
{
	struct flow_net *net = xcalloc(1, sizeof(*net));
	size_t segments = links->segment_count;

	net->links = links;
	net->index = segment_index_new(links);
	net->path = xcalloc(segments, sizeof(int));
	net->used = xcalloc(segments, sizeof(*net->used));
	net->growing = xcalloc(segments, sizeof(int));
	net->member_begin = xcalloc(segments + 1, sizeof(int));
	net->member_count = xcalloc(segments, sizeof(int));
	net->seen = xcalloc(segments, sizeof(int));
	net->last = xcalloc(segments, sizeof(int));
	net->near_by = xcalloc(segments, sizeof(int));
	return net;
}

void flow_net_free(struct flow_net *net)
{
	if (!net)
		return;
	segment_index_release(&net->index);
	free(net->path);
	free(net->runners);
	free(net->begin);
	free(net->crossings);
	free(net->members);
	free(net->todo);
	free(net->limits.events);
	free(net->ends.events);
	free(net->used);
	free(net->growing);
	free(net->member_begin);
	free(net->member_count);
	free(net->seen);
	free(net->last);
	free(net->near_by);
	free(net);
}

const struct segment_index *flow_net_index(const struct flow_net *net)
{
	return &net->index;
}

/* Adds a hop of the flow over the segment. The stamp is the flow's. */
static void cross(struct flow_net *net, int flow, int segment)
{
	int crossing = net->begin[flow + 1];

	if (!isfinite(net->links->segments[segment].bytes_per_s))
		return;
	if (net->seen[segment] == net->stamp) {
		net->crossings[net->last[segment]].hops++;
		return;
	}
	net->seen[segment] = net->stamp;
	net->last[segment] = crossing;
	net->crossings = roomy(net->crossings, &net->crossing_room, (size_t)crossing + 1,
			       sizeof(*net->crossings));
	net->crossings[crossing] = (struct crossing){ segment, flow, 1 };
	net->member_count[segment]++;
	net->begin[flow + 1]++;
}

static void load_flow(struct flow_net *net, int number, const struct flow *flow)
{
	struct runner *runner = &net->runners[number];

	*runner = (struct runner){ .cap = flow->most,
				   .cap_limit = FLOW_BY_MOST,
				   .left = flow->bytes };
	net->stamp++;
	net->begin[number + 1] = net->begin[number];
	for (size_t i = 0; i < flow->count; i++) {
		struct flow_hop hop = flow->hops[i];
		double own = links_pair(net->links, hop.from, hop.to)->bytes_per_s;
		int crossed = segment_index_path(&net->index, hop.from, hop.to, net->path);

		if (own < runner->cap) { /* false if unknown */
			runner->cap = own;
			runner->cap_limit = FLOW_BY_PAIR;
		}
		for (int k = 0; k < crossed; k++)
			cross(net, number, net->path[k]);
	}
}

/* Lists all crossings, by flow and by segment, with no rates yet. */
static void flow_load(struct flow_net *net, const struct flow *flows, size_t count)
{
	size_t segments = net->links->segment_count;
	int total;

	net->runners = roomy(net->runners, &net->runner_room, count, sizeof(*net->runners));
	net->begin = roomy(net->begin, &net->begin_room, count + 1, sizeof(*net->begin));
	net->todo = roomy(net->todo, &net->todo_room, count, sizeof(*net->todo));
	for (size_t s = 0; s < segments; s++) {
		net->used[s] = 0;
		net->member_count[s] = 0;
		net->seen[s] = 0;
	}
	net->stamp = 0;
	net->begin[0] = 0;
	for (size_t f = 0; f < count; f++)
		load_flow(net, (int)f, &flows[f]);
	total = net->begin[count];
	net->members = roomy(net->members, &net->member_room, total, sizeof(*net->members));
	for (size_t s = 0; s < segments; s++) {
		net->member_begin[s + 1] = net->member_begin[s] + net->member_count[s];
		net->member_count[s] = 0;
	}
	for (int c = 0; c < total; c++) {
		int s = net->crossings[c].segment;

		net->members[net->member_begin[s] + net->member_count[s]++] = c;
	}
}

/* Adds a flow's rate to its segments, or subtracts it. */
static void add_rate(struct flow_net *net, int flow, double bytes_per_s)
{
	for (int c = net->begin[flow]; c < net->begin[flow + 1]; c++)
		net->used[net->crossings[c].segment] += net->crossings[c].hops * bytes_per_s;
}

static void flow_settle(struct flow_net *net, int flow, double rate, int limit)
{
	struct runner *runner = &net->runners[flow];

	runner->growing = false;
	runner->rate = rate;
	runner->limit = limit;
	for (int c = net->begin[flow]; c < net->begin[flow + 1]; c++)
		net->growing[net->crossings[c].segment] -= net->crossings[c].hops;
	add_rate(net, flow, rate);
}

/* Rate at which the segment is full if its growing flows have no other limit. */
static double full_at(const struct flow_net *net, int segment)
{
	double left = net->links->segments[segment].bytes_per_s - net->used[segment];

	return fmax(left, 0) / net->growing[segment];
}

static void fill_segment(struct flow_net *net, int segment, double rate)
{
	double now = net->growing[segment] > 0 ? full_at(net, segment) : 0;

	if (now > rate * (1 + near)) { /* other limits have slowed its flows since it was queued */
		queue_push(&net->limits, now, segment);
		return;
	}
	for (int i = 0; net->growing[segment] > 0 && i < net->member_count[segment]; i++) {
		int c = net->members[net->member_begin[segment] + i];

		if (net->runners[net->crossings[c].flow].growing)
			flow_settle(net, net->crossings[c].flow, rate, segment);
	}
}

/* Adds the segment to this round, without the growing flows of earlier ones. */
static void visit_segment(struct flow_net *net, int segment)
{
	if (net->seen[segment] == net->stamp)
		return;
	net->seen[segment] = net->stamp;
	net->growing[segment] = 0;
	net->near_by[net->near_count++] = segment;
}

/* Marks a flow, with its segments, for a new filling. */
static void add_todo(struct flow_net *net, int flow)
{
	net->runners[flow].growing = true;
	net->todo[net->todo_count++] = flow;
	for (int c = net->begin[flow]; c < net->begin[flow + 1]; c++) {
		visit_segment(net, net->crossings[c].segment);
		net->growing[net->crossings[c].segment] += net->crossings[c].hops;
	}
}

static void begin_round(struct flow_net *net)
{
	net->stamp++;
	net->todo_count = 0;
	net->near_count = 0;
}

/* Computes the rates of all flows in `todo`; the others keep theirs. */
static void flow_fill(struct flow_net *net)
{
	int segments = (int)net->links->segment_count;

	for (size_t i = 0; i < net->todo_count; i++)
		if (isfinite(net->runners[net->todo[i]].cap))
			queue_push(&net->limits, net->runners[net->todo[i]].cap,
				   segments + net->todo[i]);
	for (int i = 0; i < net->near_count; i++)
		if (net->growing[net->near_by[i]] > 0)
			queue_push(&net->limits, full_at(net, net->near_by[i]), net->near_by[i]);
	while (net->limits.count > 0) {
		struct event event = queue_pop(&net->limits);

		if (event.what < segments)
			fill_segment(net, event.what, event.at);
		else if (net->runners[event.what - segments].growing)
			flow_settle(net, event.what - segments, event.at,
				    net->runners[event.what - segments].cap_limit);
	}
	for (size_t i = 0; i < net->todo_count; i++)
		if (net->runners[net->todo[i]].growing) /* no limit on its way */
			flow_settle(net, net->todo[i], INFINITY, FLOW_BY_MOST);
}

void flow_rates(struct flow_net *net, const struct flow *flows, size_t count, double *rates,
		int *limits)
{
	flow_load(net, flows, count);
	begin_round(net);
	for (size_t f = 0; f < count; f++)
		add_todo(net, (int)f);
	flow_fill(net);
	for (size_t f = 0; f < count; f++) {
		rates[f] = net->runners[f].rate;
		if (limits)
			limits[f] = net->runners[f].limit;
	}
}

/* Fills the flows in `todo` and updates their finish times. */
static void flow_refill(struct flow_net *net, double now)
{
	for (size_t i = 0; i < net->todo_count; i++) {
		struct runner *runner = &net->runners[net->todo[i]];

		if (now > runner->since)
			runner->left = fmax(runner->left - runner->rate * (now - runner->since), 0);
		runner->since = now;
		add_rate(net, net->todo[i], -runner->rate);
	}
	flow_fill(net);
	for (size_t i = 0; i < net->todo_count; i++) {
		struct runner *runner = &net->runners[net->todo[i]];

		runner->finish = runner->rate > 0 ? now + runner->left / runner->rate : INFINITY;
		if (isfinite(runner->finish))
			queue_push(&net->ends, runner->finish, net->todo[i]);
	}
}

/* Ends a flow: others may grow on its segments. */
static void end_flow(struct flow_net *net, int flow)
{
	net->runners[flow].done = true;
	add_rate(net, flow, -net->runners[flow].rate);
	for (int c = net->begin[flow]; c < net->begin[flow + 1]; c++)
		visit_segment(net, net->crossings[c].segment);
}

/* Marks the flows over a segment that are at least as fast as `rate`, and removes ended ones. */
static void flow_reach(struct flow_net *net, int segment, double rate)
{
	int *members = net->members + net->member_begin[segment], kept = 0;

	for (int i = 0; i < net->member_count[segment]; i++) {
		int flow = net->crossings[members[i]].flow;

		if (net->runners[flow].done)
			continue;
		members[kept++] = members[i];
		if (!net->runners[flow].growing && net->runners[flow].rate >= rate * (1 - near))
			add_todo(net, flow);
	}
	net->member_count[segment] = kept;
}

static bool is_due(const struct flow_net *net, struct event event)
{
	const struct runner *runner = &net->runners[event.what];

	return !runner->done && runner->finish == event.at;
}

/* Ends the flows with the next finish time, and updates the rates of the others. */
static void advance(struct flow_net *net)
{
	double now = net->ends.events[0].at, least = INFINITY, until = now * (1 + near);

	begin_round(net);
	while (net->ends.count > 0 && net->ends.events[0].at <= until) {
		struct event event = queue_pop(&net->ends);

		if (!is_due(net, event))
			continue;
		now = event.at;
		least = fmin(least, net->runners[event.what].rate);
		end_flow(net, event.what);
	}
	for (int i = 0; i < net->near_count; i++) /* grows on the way */
		flow_reach(net, net->near_by[i], least);
	flow_refill(net, now);
}

double flow_finish(struct flow_net *net, const struct flow *flows, size_t count, double *finish)
{
	double longest = 0;

	flow_load(net, flows, count);
	begin_round(net);
	for (size_t f = 0; f < count; f++)
		if (flows[f].bytes > 0)
			add_todo(net, (int)f);
	net->ends.count = 0;
	flow_refill(net, 0);
	while (net->ends.count > 0)
		advance(net);
	for (size_t f = 0; f < count; f++) {
		finish[f] = net->runners[f].finish;
		longest = fmax(longest, finish[f]);
	}
	return longest;
}

/*
 * Measures the cost of messages on the paths of a group. All members send to the next one at the
 * same time, as in a ring: so shared resources, such as the CPUs of a host, are measured
 * under the load of a collective. On long paths they send to all others, which also takes every
 * connection through TCP's slow start before the first step.
 */
#include "runtime/coll/coll_measure.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "runtime/coll/coll_channel.h"
#include "runtime/coll/coll_direct.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/transport/transport.h"

enum {
	TRIES = 2, /* the fastest counts: others may have been disturbed */
	DOUBTFUL_TRIES = 8,
	BURST = 8,	   /* simultaneous messages */
	CHAIN = 8,	   /* successive ones: each waits for the neighbour's last one */
	FIRST = 4 << 10,   /* bytes of the first large message */
	LARGEST = 1 << 18, /* and of the last one */
	GROWTH = 8,
	FAR_FIRST = 16 << 10, /* bytes that a member sends in the first round on long paths */
	FAR_LARGEST = COST_WINDOW_MAX / 4
};
static const double ENOUGH_S = 10e-3; /* duration of a message that shows the bandwidth */
static const double QUICK_S = 1e-3;   /* latency above which chains are shorter */

struct measurement {
	struct net *net;
	const struct group *group;
	unsigned char *sent, *received; /* LARGEST */
	double own_s;			/* this member's result in the last call of time_chains */
	size_t most;			/* bytes of the longest vector */
};

/* Seconds for `count` messages of `bytes` from each member to the next. */
static int time_burst(struct measurement *m, size_t count, size_t bytes, double *seconds,
		      struct error *err)
{
	struct coll_call call = { .group = m->group, .kind = COLL_MEASURE };
	struct net_request requests[2 * BURST];
	int right = group_neighbour(m->group, 1), left = group_neighbour(m->group, -1);
	double begin = clock_now();

	for (size_t i = 0; i < count; i++)
		net_post_recv(m->net, left, coll_tag(&call), m->received + i * bytes, bytes,
			      &requests[i]);
	for (size_t i = 0; i < count; i++)
		net_post_send(m->net, right, coll_tag(&call), m->sent, bytes, &requests[count + i]);
	if (coll_wait(m->net, requests, 2 * count, err) < 0)
		return -1;
	*seconds = clock_now() - begin;
	return 0;
}

/* The maximum over all members, by dissemination as in coll_barrier: a number that arrives twice
 * changes no maximum. With 64 ranks that is a tenth of the messages of a flat allreduce. */
static int group_max(struct measurement *m, double *number, struct error *err)
{
	struct coll_call call = { .net = m->net, .group = m->group, .kind = COLL_MEASURE };

	for (int distance = 1; distance < m->group->count; distance *= 2) {
		double theirs = 0;

		if (coll_shift(&call, distance, number, &theirs, sizeof(theirs), err) < 0)
			return -1;
		*number = fmax(*number, theirs);
	}
	return 0;
}

/* The minimum over some tries of the mean over a chain, on the slowest member. A member that starts
 * late finds its message waiting, so the minimum of single short messages would be too small. */
static int time_chains(struct measurement *m, size_t count, size_t bytes, int tries, int chain,
		       double *seconds, struct error *err)
{
	double took, sum;

	*seconds = INFINITY;
	for (int i = 0; i < tries; i++) {
		sum = 0;
		for (int k = 0; k < chain; k++) {
			if (time_burst(m, count, bytes, &took, err) < 0)
				return -1;
			sum += took;
		}
		*seconds = fmin(*seconds, sum / chain);
	}
	m->own_s = *seconds;
	return group_max(m, seconds, err);
}

/*
 * Seconds in which every member sends `bytes` to each of the next `peers` members. They start up to
 * a latency apart, which cancels out of the mean; the slowest member counts if it lags by more.
 */
static int time_fanout(struct measurement *m, int peers, size_t bytes, double alpha_s,
		       double *seconds, struct error *err)
{
	const struct group *group = m->group;
	struct coll_call call = { .net = m->net, .group = group, .kind = COLL_MEASURE };
	struct coll_lane lane = coll_lane_new(2 * (size_t)peers);
	SCOPED_FREE unsigned char *buffer = xcalloc((size_t)peers + 1, bytes);
	SCOPED_FREE float *took = xcalloc((size_t)group->count, sizeof(*took));
	double begin = clock_now(), mean = 0, longest = 0;
	int status;

	for (int i = 1; i <= peers; i++) {
		net_post_recv(m->net, group_neighbour(group, -i), coll_tag(&call),
			      buffer + (size_t)i * bytes, bytes, coll_lane_next(&lane));
		net_post_send(m->net, group_neighbour(group, i), coll_tag(&call), buffer, bytes,
			      coll_lane_next(&lane));
	}
	status = coll_lanes_end(m->net, &lane, 1, 0, err);
	took[group->index] = (float)(clock_now() - begin);
	if (status == 0)
		status = coll_flat(&call, took, (size_t)group->count, err);
	for (int i = 0; i < group->count; i++) {
		mean += took[i] / (double)group->count;
		longest = fmax(longest, took[i]);
	}
	*seconds = fmax(mean, longest - alpha_s);
	return status;
}

/* A busy CPU can look like a long path, so doubtful latencies get more tries. Each exchange aligns
 * the members for the next. */
static int time_far_latency(struct measurement *m, double *seconds, struct error *err)
{
	*seconds = INFINITY;
	for (int i = 0; i < TRIES || (i < DOUBTFUL_TRIES && *seconds < COLL_DOUBTFUL_S); i++) {
		double took;

		if (time_fanout(m, m->group->count - 1, 0, INFINITY, &took, err) < 0)
			return -1;
		*seconds = fmin(*seconds, took);
	}
	return 0;
}

/*
 * Sends more in each round, until the transfer takes two round trips or has the size of the longest
 * vector. A round that waits for TCP's window or for a retransmission looks slow, so the fastest
 * one counts.
 */
static int measure_far(struct measurement *m, struct coll_cost *cost, struct error *err)
{
	int peers = m->group->count - 1;
	size_t bytes = slice_pieces(FAR_FIRST, (size_t)peers);
	size_t most = numbers_min(m->most, FAR_LARGEST / (size_t)peers);
	double took, busy, per_byte = 1 / (double)net_stream_bytes(m->net);

	if (group_max(m, &per_byte, err) < 0)
		return -1;
	cost->stream_bytes = 1 / per_byte;
	cost->beta_s = INFINITY;
	for (;; bytes = numbers_min(bytes * (busy < cost->alpha_s ? 4 : 2), most)) {
		if (time_fanout(m, peers, bytes, cost->alpha_s, &took, err) < 0)
			return -1;
		busy = fmax(took - cost->alpha_s, cost->alpha_s / 4);
		cost->beta_s = fmin(cost->beta_s, busy / ((double)bytes * peers));
		if (busy >= 4 * cost->alpha_s || bytes >= most)
			break;
	}
	if (peers == 1 || bytes >= m->most)
		return 0;
	if (time_fanout(m, 1, bytes * (size_t)peers, cost->alpha_s, &took, err) < 0)
		return -1;
	cost->ring_beta_s = fmax(took - cost->alpha_s, cost->alpha_s / 4) / ((double)bytes * peers);
	return 0;
}

/* Paces senders by the receive window. The limit follows the fastest link, which must not suffer.
 */
static int limit_incast(struct measurement *m, const struct coll_cost *cost, size_t bytes,
			struct error *err)
{
	double fastest = (double)bytes / fmax(m->own_s - cost->alpha_s, 1e-9);

	if (!coll_incast_limit(cost->alpha_s, 1 / cost->beta_s, m->group->count))
		return 0;
	if (group_max(m, &fastest, err) < 0)
		return -1;
	net_limit_incoming(m->net, coll_incast_limit(cost->alpha_s, fastest, m->group->count));
	return 0;
}

static int coll_measure_cost(struct measurement *m, struct coll_cost *cost, struct error *err)
{
	double one, many, large;
	size_t bytes = FIRST;
	int chain;

	/* The first message has cold caches and a sleeping peer. */
	if (time_chains(m, 1, sizeof(float), 1, 1, &one, err) < 0 ||
	    time_chains(m, 1, sizeof(float), 1, 1, &one, err) < 0)
		return -1;
	if (one >= COST_FAR_S && !cost->one_host) {
		if (time_far_latency(m, &cost->alpha_s, err) < 0)
			return -1;
		if (cost->alpha_s >= COST_FAR_S)
			return measure_far(m, cost, err);
	}
	chain = one < QUICK_S ? CHAIN : CHAIN / 2;
	if (time_chains(m, 1, sizeof(float), TRIES, chain, &one, err) < 0 ||
	    time_chains(m, BURST, sizeof(float), TRIES, chain, &many, err) < 0 ||
	    time_chains(m, 1, bytes, 2, 1, &large, err) < 0)
		return -1;
	while (large < ENOUGH_S + one && bytes * GROWTH <= LARGEST) {
		bytes *= GROWTH;
		if (time_chains(m, 1, bytes, 2, 1, &large, err) < 0)
			return -1;
	}
	cost->alpha_s = one;
	cost->message_s = fmin(fmax(many - one, 0) / (BURST - 1), one);
	cost->beta_s = fmax(large - one, 1e-9) / (double)bytes;
	return cost->one_host ? 0 : limit_incast(m, cost, bytes, err);
}

static bool is_one_host(const struct net *net, const struct group *group)
{
	const char *first = net_host(net, group->ranks[0]);

	for (int i = 1; i < group->count; i++)
		if (strcmp(net_host(net, group->ranks[i]), first) != 0)
			return false;
	return true;
}

/* The largest size, in powers of two, for which an algorithm is chosen; 0: none. */
static size_t limit(const struct coll_cost *cost, int n, enum coll_algorithm algorithm)
{
	size_t last = 0;

	for (size_t bytes = sizeof(float); bytes <= (size_t)1 << 30; bytes *= 2)
		if (coll_cost_best(cost, n, bytes) == algorithm)
			last = bytes;
	return last;
}

static void coll_measure_report(const struct coll_cost *cost, int n)
{
	log_debug(
		"latency %.0f us, bandwidth %s; allreduce algorithm: flat up to %s, direct %s%s%s",
		cost->alpha_s * 1e6, units_show_rate(1 / cost->beta_s).text,
		units_show_bytes((double)limit(cost, n, COLL_FLAT)).text,
		cost->one_host ? "above that" : "up to ",
		cost->one_host ? "" : units_show_bytes((double)limit(cost, n, COLL_DIRECT)).text,
		cost->one_host ? "" : ", then ring");
}

int coll_measure(struct net *net, struct group *group, size_t most, struct coll_cost *cost,
		 struct error *err)
{
	struct measurement m = { .net = net, .group = group, .most = most };
	int status;

	*cost = coll_cost_default;
	group->cost = cost;
	if (group->count == 1 || coll_channel_serves(net, group))
		return 0;

	m.sent = xcalloc(1, LARGEST);
	m.received = xmalloc(LARGEST);
	cost->one_host = is_one_host(net, group);
	status = coll_measure_cost(&m, cost, err);
	free(m.sent);
	free(m.received);
	if (status == 0 && group->index == 0)
		coll_measure_report(cost, group->count);
	return status;
}

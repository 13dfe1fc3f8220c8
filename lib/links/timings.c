/*
 * A flow lasts from its sender's start until its arrival, less the lowest one-way delay. A busy CPU
 * can only lengthen that, so the best of the comparable rounds counts. The capacity of a host's or
 * an island's link is the bytes that crossed it, divided by the time in which any flow did.
 */
#include "lib/links/timings.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"

enum {
	FIRST_BYTES = 16 << 10, /* sent by a host in the first round */
	MOST_BYTES = 2 << 20,	/* and at most in any round */
	LEAST_FLOW_BYTES = 256,
	GROWTH = 8,	  /* maximum growth of a flow from round to round */
	SPARSE_GROWTH = 3 /* growth in the sparse round */
};
static const double FLOWS = 6;	  /* the budget, as a multiple of a flow's intended duration */
static const double JITTERS = 10; /* intended duration of a flow, as a multiple of the jitter */
static const double BURST_BYTES = 64 << 10;    /* assumed limit of a token bucket */
static const double LEAST_S = 20e-6;	       /* resolution of a duration */
static const double MESSAGE_BYTES = 256 << 10; /* its transfer time is the distance between hosts */
static const double GAP = 3; /* hosts of an island reach each other this much faster than others */
static const double GAIN = 1.4; /* flows that share a link gain at least this in the sparse round */

void timings_init(struct timings *timings, size_t hosts)
{
	*timings =
		(struct timings){ .hosts = hosts, .delay = xcalloc(hosts * hosts, sizeof(double)) };
	for (size_t i = 0; i < hosts * hosts; i++)
		timings->delay[i] = INFINITY;
}

void timings_release(struct timings *timings)
{
	for (size_t r = 0; r < timings->count; r++) {
		free(timings->rounds[r].bytes);
		free(timings->rounds[r].start);
		free(timings->rounds[r].arrival);
	}
	free(timings->delay);
	*timings = (struct timings){ 0 };
}

static double round_trip(const struct timings *t, size_t a, size_t b)
{
	return fmax(t->delay[a * t->hosts + b] + t->delay[b * t->hosts + a], 0);
}

/* Difference between the clocks of a host and of host 0, as in NTP (RFC 5905, section 8). */
static double clock_offset(const struct timings *t, size_t host)
{
	return host == 0 ? 0 : (t->delay[host] - t->delay[host * t->hosts]) / 2;
}

static double duration(const struct timings *t, const struct timings_round *round, size_t pair)
{
	return fmax(round->arrival[pair] - round->start[pair / t->hosts] - t->delay[pair], LEAST_S);
}

static double flow_rate(const struct timings *t, const struct timings_round *round, size_t pair)
{
	return (double)round->bytes[pair] / duration(t, round, pair);
}

/* Fraction of a transfer's rate that counts, if the largest transfer had `most` bytes. Much of a
 * smaller one may have passed in a burst. */
static double credit(double bytes, double most)
{
	return bytes >= 0.75 * most ? 1 : fmax(1 - BURST_BYTES / bytes, 0);
}

/* Rate of a pair while all hosts send. */
static double crowded_rate(const struct timings *t, size_t pair)
{
	size_t most = 0;
	double rate = 0;

	for (size_t r = 0; r < t->count && !t->rounds[r].sparse; r++)
		most = t->rounds[r].bytes[pair] > most ? t->rounds[r].bytes[pair] : most;
	for (size_t r = 0; r < t->count && !t->rounds[r].sparse; r++)
		rate = fmax(rate, flow_rate(t, &t->rounds[r], pair) *
					  credit((double)t->rounds[r].bytes[pair], (double)most));
	return rate;
}

/* Returns a matrix of the messages per second that two hosts can pass back and forth. */
static double *pair_speeds(const struct timings *t)
{
	size_t n = t->hosts;
	double *speeds = xcalloc(n * n, sizeof(*speeds));

	for (size_t a = 0; a < n; a++)
		for (size_t b = a + 1; b < n; b++) {
			double rate = fmin(crowded_rate(t, a * n + b), crowded_rate(t, b * n + a));

			speeds[a * n + b] = 1 / (round_trip(t, a, b) / 2 + MESSAGE_BYTES / rate);
			speeds[b * n + a] = speeds[a * n + b];
		}
	return speeds;
}

/* Returns the fastest pair of clusters, as a * n + b with a < b. A cluster is labelled with its
 * first host. */
static size_t fastest_pair(const double *speeds, const size_t *cluster, size_t n)
{
	size_t best = 0;

	for (size_t a = 0; a < n; a++)
		for (size_t b = a + 1; b < n && cluster[a] == a; b++)
			if (cluster[b] == b && (best == 0 || speeds[a * n + b] > speeds[best]))
				best = a * n + b;
	return best;
}

static size_t count_equal(const size_t *labels, size_t count, size_t label)
{
	size_t equal = 0;

	for (size_t i = 0; i < count; i++)
		equal += labels[i] == label;
	return equal;
}

/*
 * Labels each host with the first host of its island, or with itself. Islands are the largest
 * clusters that a gap separates from the other hosts, by average linkage, since TCP shares a link
 * unevenly. If a cluster lacks only one host, that host's link explains the gap. Caller frees.
 */
static size_t *find_islands(const struct timings *t)
{
	size_t n = t->hosts;
	size_t *island = xcalloc(n, sizeof(size_t));
	SCOPED_FREE size_t *cluster = xcalloc(n, sizeof(size_t));
	SCOPED_FREE double *speeds = pair_speeds(t), *within = xcalloc(n, sizeof(*within));

	for (size_t h = 0; h < n; h++)
		island[h] = cluster[h] = h;
	for (size_t merged = 1; merged < n; merged++) {
		size_t pair = fastest_pair(speeds, cluster, n), a = pair / n, b = pair % n;
		size_t size_a = count_equal(cluster, n, a), size_b = count_equal(cluster, n, b);
		bool apart_a = within[a] >= GAP * speeds[pair] && size_a < n - 1;
		bool apart_b = within[b] >= GAP * speeds[pair] && size_b < n - 1;
		double weight = (double)size_b / (double)(size_a + size_b);

		within[a] = speeds[pair];
		for (size_t h = 0; h < n; h++) {
			if ((cluster[h] == a && apart_a) || (cluster[h] == b && apart_b))
				island[h] = cluster[h];
			if (cluster[h] == b)
				cluster[h] = a;
			speeds[a * n + h] += weight * (speeds[b * n + h] - speeds[a * n + h]);
			speeds[h * n + a] = speeds[a * n + h];
		}
	}
	return island;
}

/* Bytes of a flow in the next round, so that it lasts `aim_s`. It shrinks only if far too long. */
static size_t next_bytes(const struct timings *t, size_t pair, double aim_s)
{
	const struct timings_round *last = &t->rounds[t->count - 1];
	double factor = fmin(aim_s / duration(t, last, pair), GROWTH);
	double bytes = (double)last->bytes[pair] * (factor < 1 ? fmin(3 * factor, 1) : factor);

	return (size_t)fmax(fmin(bytes, MOST_BYTES / (double)(t->hosts - 1)), LEAST_FLOW_BYTES);
}

/* Three rounds run unless the links are very slow, as a busy CPU may spoil one. Further rounds run
 * while flows still grow and the budget lasts. */
static bool needs_crowded_round(const struct timings *t, double aim_s)
{
	size_t n = t->hosts;
	double budget_s = FLOWS * aim_s, spent_s = 0, last_s = 0;
	bool grows = false;

	for (size_t r = 0; r < t->count; r++) {
		last_s = 0;
		for (size_t p = 0; p < n * n; p++)
			if (t->rounds[r].bytes[p])
				last_s = fmax(last_s, duration(t, &t->rounds[r], p) +
							      round_trip(t, p / n, p % n));
		spent_s += last_s;
	}
	if (t->count < 3)
		return t->count < 2 || spent_s < 3 * budget_s;
	for (size_t p = 0; p < n * n; p++)
		grows |= p / n != p % n &&
			 next_bytes(t, p, aim_s) > 2 * t->rounds[t->count - 1].bytes[p];
	return grows && t->count + 1 < TIMINGS_ROUNDS && spent_s + last_s < budget_s;
}

/* With the hosts in the order of their islands, each sends to the one halfway round. */
static void set_sparse_bytes(const struct timings *t, size_t *bytes, double aim_s)
{
	size_t n = t->hosts, filled = 0;
	SCOPED_FREE size_t *island = find_islands(t), *order = xcalloc(n, sizeof(*order));

	for (size_t label = 0; label < n; label++)
		for (size_t h = 0; h < n; h++)
			if (island[h] == label)
				order[filled++] = h;
	for (size_t i = 0; i < n; i++) {
		size_t pair = order[i] * n + order[(i + n / 2) % n];

		bytes[pair] = numbers_min(SPARSE_GROWTH, n - 1) *
			      numbers_min(next_bytes(t, pair, aim_s),
					  2 * t->rounds[t->count - 1].bytes[pair]);
	}
}

struct timings_round *timings_next(struct timings *timings, double budget_s)
{
	size_t n = timings->hosts, count = timings->count;
	size_t first = (size_t)fmax(FIRST_BYTES / (double)(n - 1), LEAST_FLOW_BYTES);
	double least_s = budget_s / FLOWS;
	double aim_s = fmin(fmax(JITTERS * timings->jitter_s, least_s), 3 * least_s);
	struct timings_round round = { .sparse = !needs_crowded_round(timings, aim_s) };

	if ((count > 0 && timings->rounds[count - 1].sparse) || (round.sparse && n == 2))
		return NULL;
	round.bytes = xcalloc(n * n, sizeof(*round.bytes));
	round.start = xcalloc(n, sizeof(*round.start));
	round.arrival = xcalloc(n * n, sizeof(*round.arrival));
	if (round.sparse)
		set_sparse_bytes(timings, round.bytes, aim_s);
	for (size_t p = 0; p < n * n && !round.sparse; p++)
		if (p / n != p % n)
			round.bytes[p] = count == 0 ? first : next_bytes(timings, p, aim_s);
	timings->rounds[count] = round;
	return &timings->rounds[timings->count++];
}

/* Bytes that crossed a link between two times of host 0's clock. */
struct transfer {
	double begin, end, bytes;
};

static int by_end(const void *left, const void *right)
{
	const struct transfer *a = left, *b = right;

	return numbers_compare(&a->end, &b->end);
}

/* Load of a link in one round. */
struct load {
	double bytes, busy_s;
	double rate; /* highest mean rate, as flows that end late may be limited elsewhere */
};

/* Merges the flows, in the order of their ends, into disjoint periods at the start of the array. */
static struct load load_of_flows(struct transfer *flows, size_t count)
{
	struct load load = { 0 };
	size_t periods = 0;
	double all = 0;

	for (size_t i = 0; i < count; i++)
		all += flows[i].bytes;
	qsort(flows, count, sizeof(*flows), by_end);
	for (size_t i = 0; i < count; i++) {
		struct transfer flow = flows[i];

		for (; periods > 0 && flows[periods - 1].end >= flow.begin; periods--) {
			load.busy_s -= flows[periods - 1].end - flows[periods - 1].begin;
			flow.begin = fmin(flow.begin, flows[periods - 1].begin);
		}
		flows[periods++] = flow;
		load.busy_s += flow.end - flow.begin;
		load.bytes += flow.bytes;
		load.rate = fmax(load.rate, load.bytes / load.busy_s * credit(load.bytes, all));
	}
	return load;
}

static struct load load_of_segment(const struct timings *t, const struct timings_round *round,
				   const int *host_of, const struct link_segment *segment)
{
	size_t n = t->hosts, count = 0;
	SCOPED_FREE struct transfer *flows = xmalloc(n * n * sizeof(*flows));

	for (size_t from = 0; from < n; from++) {
		double begin = round->start[from] - clock_offset(t, from);

		for (size_t p = from * n; segment->from[host_of[from]] && p < (from + 1) * n; p++)
			if (round->bytes[p] && segment->to[host_of[p % n]])
				flows[count++] =
					(struct transfer){ begin, begin + duration(t, round, p),
							   (double)round->bytes[p] };
	}
	return load_of_flows(flows, count);
}

/* The best rate of the rounds. A token bucket lets a burst pass at once; the first round
 * reveals that by being too fast, and its bytes and time are then deducted. */
static double capacity(const struct timings *t, const int *host_of,
		       const struct link_segment *segment)
{
	struct load loads[TIMINGS_ROUNDS];
	double most = 0, best = 0;

	for (size_t r = 0; r < t->count; r++) {
		loads[r] = load_of_segment(t, &t->rounds[r], host_of, segment);
		most = fmax(most, loads[r].bytes);
	}
	for (size_t r = 0; r < t->count; r++) {
		double part = loads[0].bytes / loads[r].bytes;
		double time_part = loads[0].busy_s / loads[r].busy_s;
		double deduction =
			part <= 0.5 && time_part < part ? (1 - part) / (1 - time_part) : 1;

		best = fmax(best, loads[r].rate * fmin(deduction, credit(loads[r].bytes, most)));
	}
	return best;
}

/* Adds both directions of the link between the hosts `inside` and all others. */
static void add_link(const struct timings *t, const int *host_of, struct links *links,
		     const char *name, const bool *inside)
{
	for (int up = 1; up >= 0; up--) {
		SCOPED_FREE char *full = xasprintf("%s.%s", name, up ? "up" : "down");
		struct link_segment *segment = links_add_segment(links, full, NAN);

		for (size_t h = 0; h < links->hosts; h++) {
			segment->from[h] = inside[h] == up;
			segment->to[h] = inside[h] != up;
		}
		segment->bytes_per_s = capacity(t, host_of, segment);
	}
}

/* An island with most of the hosts is no rack if all others are single: their links are slow. */
static bool is_rack(const size_t *island, size_t n, size_t label)
{
	size_t size = count_equal(island, n, label), labels = 0;

	for (size_t h = 0; h < n; h++)
		labels += island[h] == h;
	return size > 1 && (2 * size <= n || labels - 1 < n - size);
}

static void add_segments(const struct timings *t, const int *host_of, const size_t *island,
			 struct links *links)
{
	SCOPED_FREE bool *inside = xcalloc(links->hosts, sizeof(*inside));
	char name[32];
	int racks = 0;

	for (size_t h = 0; h < t->hosts; h++) {
		inside[host_of[h]] = true;
		add_link(t, host_of, links, links->names[host_of[h]], inside);
		inside[host_of[h]] = false;
	}
	for (size_t label = 0; label < t->hosts; label++) {
		if (!is_rack(island, t->hosts, label))
			continue;
		for (size_t h = 0; h < t->hosts; h++)
			inside[host_of[h]] = island[h] == label;
		do
			snprintf(name, sizeof(name), "rack%d", ++racks);
		while (links_find(links, name) < links->hosts);
		add_link(t, host_of, links, name, inside);
	}
}

/* True if the slowest flows of the sparse round gained nothing from the absence of the others. Each
 * pair then has a limit of its own, such as TCP's window on a long path. */
static bool pairs_have_limits(const struct timings *t)
{
	const struct timings_round *last = &t->rounds[t->count - 1];
	double slowest = INFINITY;
	size_t n = t->hosts, slow = 0, gained = 0;

	for (size_t p = 0; p < n * n && last->sparse; p++)
		if (last->bytes[p])
			slowest = fmin(slowest, crowded_rate(t, p));
	for (size_t p = 0; p < n * n && last->sparse; p++)
		if (last->bytes[p] && crowded_rate(t, p) < GAP * slowest) {
			slow++;
			gained += flow_rate(t, last, p) > GAIN * crowded_rate(t, p);
		}
	return 3 * gained < slow;
}

void timings_infer(const struct timings *timings, const int *host_of, struct links *links)
{
	size_t n = timings->hosts, *island = find_islands(timings);
	bool limited = pairs_have_limits(timings);

	add_segments(timings, host_of, island, links);
	for (size_t p = 0; p < n * n; p++) {
		size_t from = (size_t)host_of[p / n], to = (size_t)host_of[p % n];
		struct link_pair *pair = links_pair(links, from, to);

		if (from == to)
			continue;
		pair->rtt_s = pair->rtt_min_s = round_trip(timings, p / n, p % n);
		if (limited && island[p / n] != island[p % n])
			pair->bytes_per_s = crowded_rate(timings, p);
		pair->bytes_per_s = links_rate(links, from, to);
	}
	free(island);
}

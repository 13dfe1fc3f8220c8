/* Bit widths for unequal links: hosts gain one bit at a time while their links have capacity to
 * spare. */
#include "lib/plan/plan_bits.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/flow.h"
#include "lib/links/links.h"

static const double tolerance = 1 + 1e-6; /* for rounding errors of times */

/* All times are for messages of one element. */
struct loads {
	const struct links *links;
	int *ranks;	   /* [hosts] */
	double *pair_s;	   /* [hosts] time per bit on the slowest pair; NAN: a rate is unknown */
	double *segment_s; /* [hosts][segments] time per bit for which a host occupies a segment */
	double *busy_s;	   /* [segments] total time with the current widths */
};

static void load_host(struct loads *loads, size_t from)
{
	const struct links *links = loads->links;
	double *segment_s = loads->segment_s + from * links->segment_count;
	bool known = true;

	for (size_t to = 0; to < links->hosts; to++) {
		double flows = (double)loads->ranks[from] * (loads->ranks[to] - (from == to));

		if (flows == 0)
			continue;
		known = known && (from == to || links_rate(links, from, to) > 0);
		loads->pair_s[from] = fmax(loads->pair_s[from],
					   1 / (8 * links_pair(links, from, to)->bytes_per_s));
		for (size_t s = 0; s < links->segment_count; s++)
			if (link_crosses(&links->segments[s], from, to))
				segment_s[s] += flows / (8 * links->segments[s].bytes_per_s);
	}
	if (!known)
		loads->pair_s[from] = NAN;
}

static void add_bits(struct loads *loads, size_t host, int bits)
{
	size_t count = loads->links->segment_count;

	for (size_t s = 0; s < count; s++)
		loads->busy_s[s] += bits * loads->segment_s[host * count + s];
}

/* True if a host can grow by one bit, to `bits`, without any link being busy beyond `limit_s`. */
static bool has_room(const struct loads *loads, size_t host, int bits, double limit_s)
{
	size_t count = loads->links->segment_count;

	for (size_t s = 0; s < count; s++) {
		double more_s = loads->segment_s[host * count + s];

		if (more_s > 0 && loads->busy_s[s] + more_s > limit_s)
			return false;
	}
	return bits * loads->pair_s[host] <= limit_s;
}

/* Sets widths[hosts]. Hosts take turns, because the first extra bits reduce the error most. */
static void fill(struct loads *loads, int least, int most, int *widths)
{
	const struct links *links = loads->links;
	double limit_s = 0;

	for (size_t host = 0; host < links->hosts; host++) {
		load_host(loads, host);
		add_bits(loads, host, widths[host] = least);
		limit_s = fmax(limit_s, least * loads->pair_s[host]);
	}
	for (size_t s = 0; s < links->segment_count; s++)
		limit_s = fmax(limit_s, loads->busy_s[s]);
	for (int bits = least + 1; bits <= most && limit_s > 0; bits++)
		for (size_t host = 0; host < links->hosts; host++)
			if (widths[host] == bits - 1 &&
			    has_room(loads, host, bits, limit_s * tolerance)) {
				add_bits(loads, host, 1);
				widths[host] = bits;
			}
}

double plan_bits_seconds(const struct links *links, const int *host_of, int world, const int *bits)
{
	size_t most = (size_t)world * (size_t)world, count = 0;
	SCOPED_FREE struct flow_hop *hops = xcalloc(most, sizeof(*hops));
	SCOPED_FREE struct flow *flows = xcalloc(most, sizeof(*flows));
	SCOPED_FREE double *finish = xcalloc(most, sizeof(*finish));
	double seconds;
	struct flow_net *net = flow_net_new(links);

	for (int from = 0; from < world; from++)
		for (int to = 0; to < world; to++) {
			if (from == to)
				continue;
			hops[count] = (struct flow_hop){ host_of[from], host_of[to] };
			flows[count] = (struct flow){ .hops = &hops[count],
						      .count = 1,
						      .bytes = (bits ? bits[from] : 1) / 8.0,
						      .most = INFINITY };
			count++;
		}
	seconds = flow_finish(net, flows, count, finish);
	flow_net_free(net);
	return seconds;
}

/* Flows share a link equally, not by urgency, so extra bits can delay the slowest flow even on a
 * link with capacity to spare. Lowers the greatest widths until they do not. */
static void trim(const struct links *links, const int *host_of, int world, int least, int *bits)
{
	double limit_s = NAN;

	for (;;) {
		int widest = least;

		for (int rank = 0; rank < world; rank++)
			widest = bits[rank] > widest ? bits[rank] : widest;
		if (widest == least)
			return;
		if (isnan(limit_s))
			limit_s =
				least * plan_bits_seconds(links, host_of, world, NULL) * tolerance;
		if (plan_bits_seconds(links, host_of, world, bits) <= limit_s)
			return;
		for (int rank = 0; rank < world; rank++)
			bits[rank] -= bits[rank] == widest;
	}
}

void plan_bits(const struct links *links, const int *host_of, int world, int least, int most,
	       int *bits)
{
	struct loads loads = {
		.links = links,
		.ranks = xcalloc(links->hosts, sizeof(int)),
		.pair_s = xcalloc(links->hosts, sizeof(double)),
		.segment_s = xcalloc(links->hosts * links->segment_count, sizeof(double)),
		.busy_s = xcalloc(links->segment_count, sizeof(double)),
	};
	SCOPED_FREE int *widths = xcalloc(links->hosts, sizeof(*widths));

	for (int rank = 0; rank < world; rank++)
		loads.ranks[host_of[rank]]++;
	fill(&loads, least, most, widths);
	for (int rank = 0; rank < world; rank++)
		bits[rank] = widths[host_of[rank]];
	trim(links, host_of, world, least, bits);
	free(loads.ranks);
	free(loads.pair_s);
	free(loads.segment_s);
	free(loads.busy_s);
}

/* Flows that compete for links, fluid model: max-min fair rates by progressive filling (Bertsekas
 * and Gallager, "Data Networks", 1992, section 6.5.2), and the finish times of flows. Pure. */
#ifndef DSTRAIN_LIB_LINKS_FLOW_H
#define DSTRAIN_LIB_LINKS_FLOW_H

#include <stddef.h>

struct flow_net;
struct links;
struct segment_index;

/* A flow is a set of hops that share one rate, such as all hops of a ring. A hop within a host is
 * free unless the links have a rate for it. */
struct flow_hop {
	int from, to; /* hosts */
};
struct flow {
	const struct flow_hop *hops; /* [count], borrowed */
	size_t count;
	double bytes; /* bytes over each hop */
	double most;  /* maximum bytes per second; INFINITY: no limit */
};

/* Borrows `links`; capacities are read at each call. */
struct flow_net *flow_net_new(const struct links *links);
void flow_net_free(struct flow_net *net); /* may be NULL */
const struct segment_index *flow_net_index(const struct flow_net *net);

/* Limits of a flow other than a segment: the pair's own rate, or the flow's `most`. */
enum { FLOW_BY_PAIR = -1, FLOW_BY_MOST = -2 };

/* Sets rates[count] to the bytes per second over each hop of a flow. Sets limits[count], if not
 * NULL, to the limiting segment or to a FLOW_BY_* value. */
void flow_rates(struct flow_net *net, const struct flow *flows, size_t count, double *rates,
		int *limits);
/* Sets finish[count] to each flow's duration if all start together. Returns the longest. */
double flow_finish(struct flow_net *net, const struct flow *flows, size_t count, double *finish);

#endif

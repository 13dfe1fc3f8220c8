/* All-to-all stages, which have too many messages to simulate each one. */
#include "lib/plan/cost_stage.h"
#include "lib/plan/cost_work.h"

#include <limits.h>
#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/links/host_classes.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"

enum { DETAILED = 32 }; /* most hosts for which each pair gets its own share of the segments */

enum { BOTH, LONGER, SEGMENT, SIZES }; /* bytes of both phases, of the longer, of a message */

/* Rates in an all-to-all within each group. */
struct shares {
	const struct cost_env *env;
	double *of_segment; /* [segments] rate of each flow over it */
	double *delay_s;    /* [groups] longest delay between two members */
	double least;	    /* lowest rate of any flow */
};

/* Number of flows over a segment in an all-to-all within each group. */
static double crossing_of(const struct cost_env *env, const struct link_segment *segment,
			  const struct partition *groups, int *here)
{
	const int *ranks = groups->ranks;
	double flows = 0;

	PARTITION_GROUPS (groups, g, ranks) {
		int senders = 0, receivers = 0;

		for (int i = 0; i < groups->sizes[g]; i++) {
			int host = env->host_of[ranks[i]];
			bool both = segment->from[host] && segment->to[host];

			senders += segment->from[host];
			receivers += segment->to[host];
			here[host]++;
			flows -= both ? 2 * here[host] - 1 : 0; /* in total here[host] squared */
		}
		flows += (double)senders * receivers;
		for (int i = 0; i < groups->sizes[g]; i++)
			here[env->host_of[ranks[i]]] = 0;
	}
	return flows;
}

/* Adds the flows of a group over the segments that are cuts. `inside` [segments] is zeroed. */
static void count_cuts(const struct cost_env *env, const int *ranks, int size, int *inside,
		       double *flows)
{
	const struct segment_index *index = flow_net_index(env->net);

	for (int i = 0; i < size; i++) {
		const int *start = &index->start[2 * env->host_of[ranks[i]]];

		for (int k = start[0]; k < start[2]; k++)
			inside[index->list[k]]++;
	}
	for (int i = 0; i < size; i++) {
		const int *start = &index->start[2 * env->host_of[ranks[i]]];

		for (int k = start[0]; k < start[2]; k++) {
			int s = index->list[k];

			flows[s] += (double)inside[s] * (size - inside[s]);
			inside[s] = 0;
		}
	}
}

/* Returns the number of flows over each segment. Caller frees. */
static double *count_flows(const struct cost_env *env, const struct partition *groups)
{
	const struct segment_index *index = flow_net_index(env->net);
	double *flows = xcalloc(index->count, sizeof(*flows));
	int *inside = xcalloc(index->count, sizeof(*inside));
	int *here = xcalloc(env->links->hosts, sizeof(*here));
	const int *ranks = groups->ranks;

	PARTITION_GROUPS (groups, g, ranks)
		count_cuts(env, ranks, groups->sizes[g], inside, flows);
	for (size_t s = 0; s < index->count; s++)
		if (!index->sides[s].is_cut)
			flows[s] = crossing_of(env, &env->links->segments[s], groups, here);
	free(inside);
	free(here);
	return flows;
}

/* Lowers shares->least to the rate of any pair in a group, and records the hosts of that pair.
 * Returns the longest delay. */
static double scan_pairs(struct shares *shares, const struct host_classes *group,
			 struct cost *slowest)
{
	const struct links links = *group->links; /* a copy, which the stores below cannot alias */
	double delay_s = 0;

	for (size_t a = 0; a < group->count; a++)
		for (size_t b = 0; b < group->count; b++) {
			size_t from = group->entries[a].first, to;
			const struct link_pair *pair;

			if (host_classes_pairs(group, a, b, &to) == 0)
				continue;
			pair = links_pair(&links, from, to);
			if (link_delay(pair) > delay_s)
				delay_s = link_delay(pair);
			if (!(pair->bytes_per_s < shares->least))
				continue;
			shares->least = pair->bytes_per_s;
			slowest->from = (int)from;
			slowest->to = (int)to;
		}
	return delay_s;
}

/* All flows have the same size, so that those with the lowest fair share end last: it is the
 * minimum of the capacity per flow of any segment and of the rate of any pair. */
static struct shares find_shares(const struct cost_env *env, const struct partition *groups,
				 struct cost *slowest)
{
	struct shares shares = { .env = env,
				 .of_segment = count_flows(env, groups),
				 .delay_s = xcalloc((size_t)groups->groups, sizeof(double)),
				 .least = INFINITY };
	struct host_classes group = host_classes_new(env->links);
	const int *ranks = groups->ranks;

	PARTITION_GROUPS (groups, g, ranks) {
		for (int i = 0; i < groups->sizes[g]; i++)
			host_classes_add(&group, (size_t)env->host_of[ranks[i]]);
		shares.delay_s[g] = scan_pairs(&shares, &group, slowest);
		host_classes_clear(&group);
	}
	host_classes_release(&group);
	for (size_t s = 0; s < env->links->segment_count; s++) {
		double flows = shares.of_segment[s];

		shares.of_segment[s] =
			flows > 0 ? env->links->segments[s].bytes_per_s / flows : INFINITY;
		if (!(shares.of_segment[s] < shares.least))
			continue;
		shares.least = shares.of_segment[s];
		slowest->limit = (int)s;
		slowest->crossing = (int)fmin(flows, INT_MAX);
	}
	return shares;
}

static double share_of(const struct shares *shares, int from, int to)
{
	const struct links *links = shares->env->links;
	double rate = fmin(links_pair(links, from, to)->bytes_per_s, INFINITY);

	for (size_t s = 0; s < links->segment_count; s++)
		if (link_crosses(&links->segments[s], from, to))
			rate = fmin(rate, shares->of_segment[s]);
	return rate;
}

/* Raises last[k] to the time at which a message of bytes[k] arrives in a group of `size`. */
static void add_arrival(double latency_s, double rate, int size, const double bytes[SIZES],
			double last[SIZES])
{
	double start_s = latency_s + (size - 2) * COST_MESSAGE_S, byte_s = 1 / rate;

	for (int k = 0; k < SIZES; k++)
		if (start_s + bytes[k] * byte_s > last[k])
			last[k] = start_s + bytes[k] * byte_s;
}

/* Adds the arrivals of each pair, as the longest delay need not have the lowest rate. */
static void add_pair_arrivals(const struct shares *shares, const int *ranks, int size,
			      const double bytes[SIZES], double last[SIZES])
{
	const struct cost_env *env = shares->env;

	for (int i = 0; i < size; i++)
		for (int j = 0; j < size; j++) {
			int from = env->host_of[ranks[i]], to = env->host_of[ranks[j]];

			if (i != j)
				add_arrival(cost_latency(env, from, to), share_of(shares, from, to),
					    size, bytes, last);
		}
}

/* The links are either busy throughout, or they wait for the first segment of one phase. */
static double phases_s(const struct shares *shares, int group, const int *ranks, int size,
		       struct cost_phases phases)
{
	const double bytes[SIZES] = {
		[BOTH] = phases.first + phases.second,
		[LONGER] = fmax(phases.first, phases.second),
		[SEGMENT] = fmin(phases.segment, fmin(phases.first, phases.second)),
	};
	double last[SIZES] = { 0 };

	if (shares->env->links->hosts <= DETAILED)
		add_pair_arrivals(shares, ranks, size, bytes, last);
	else if (size > 1)
		add_arrival(COST_ROUND_S + shares->delay_s[group], shares->least, size, bytes,
			    last);
	return phases.second > 0 ? fmax(last[BOTH], last[LONGER] + last[SEGMENT]) : last[BOTH];
}

void cost_run_phases(struct cost_total *total, const struct partition *groups,
		     struct cost_phases phases)
{
	struct cost slowest = { .limit = FLOW_BY_PAIR };
	struct shares shares = find_shares(total->env, groups, &slowest);
	double seconds = (phases.first + phases.second) / shares.least;
	const int *ranks = groups->ranks;

	PARTITION_GROUPS (groups, g, ranks)
		cost_wait_for(total, g % total->groups,
			      phases_s(&shares, g, ranks, groups->sizes[g], phases) - seconds);
	for (int g = 0; g < total->groups; g++)
		total->seconds[g] += seconds;
	if (seconds > total->longest_s) {
		total->longest_s = seconds;
		total->cost = slowest;
	}
	cost_run_stage(total);
	free(shares.of_segment);
	free(shares.delay_s);
}

void cost_run_pairs(struct cost_total *total, const struct partition *groups, double bytes)
{
	cost_run_phases(total, groups, (struct cost_phases){ .first = bytes });
}

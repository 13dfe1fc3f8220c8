/* All-to-all stages, which have too many messages to simulate each one. */
#include "lib/plan/cost_stage.h"
#include "lib/plan/cost_work.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/links/links.h"

enum { DETAILED = 32 }; /* most hosts for which each pair gets its own share of the segments */

enum { BOTH, LONGER, SEGMENT, SIZES }; /* bytes of both phases, of the longer, of a message */

/* Rates in an all-to-all within each group. */
struct shares {
	const struct cost_env *env;
	double *of_segment; /* [segments] rate of each flow over it */
	double least;	    /* lowest rate of any flow */
};

/* Number of flows over a segment in an all-to-all within each group. */
static int crossing_of(const struct cost_env *env, const struct link_segment *segment,
		       const struct partition *groups, int *here)
{
	const int *ranks = groups->ranks;
	int flows = 0;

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
		flows += senders * receivers;
		for (int i = 0; i < groups->sizes[g]; i++)
			here[env->host_of[ranks[i]]] = 0;
	}
	return flows;
}

/* Returns the lowest rate of a pair, and sets the hosts of that pair. */
static double slowest_pair(const struct cost_env *env, const struct partition *groups,
			   struct cost *slowest)
{
	const int *ranks = groups->ranks;
	double least = INFINITY;

	PARTITION_GROUPS (groups, g, ranks)
		for (int i = 0; i < groups->sizes[g]; i++)
			for (int j = 0; j < groups->sizes[g]; j++) {
				int from = env->host_of[ranks[i]], to = env->host_of[ranks[j]];
				double rate = links_pair(env->links, from, to)->bytes_per_s;

				if (i == j || !(rate < least))
					continue;
				least = rate;
				slowest->from = from;
				slowest->to = to;
			}
	return least;
}

/* All flows have the same size, so that those with the lowest fair share end last: it is the
 * minimum of the capacity per flow of any segment and of the rate of any pair. */
static struct shares find_shares(const struct cost_env *env, const struct partition *groups,
				 struct cost *slowest)
{
	int *here = xcalloc(env->links->hosts, sizeof(*here));
	struct shares shares = { .env = env,
				 .of_segment = xcalloc(env->links->segment_count, sizeof(double)),
				 .least = slowest_pair(env, groups, slowest) };

	for (size_t s = 0; s < env->links->segment_count; s++) {
		const struct link_segment *segment = &env->links->segments[s];
		int flows = crossing_of(env, segment, groups, here);

		shares.of_segment[s] = flows > 0 ? segment->bytes_per_s / flows : INFINITY;
		if (!(shares.of_segment[s] < shares.least))
			continue;
		shares.least = shares.of_segment[s];
		slowest->limit = (int)s;
		slowest->crossing = flows;
	}
	free(here);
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

/* Sets last[k] to the time until all messages of bytes[k] in a group have arrived. The pair with
 * the longest delay need not be the pair with the lowest rate. */
static void find_arrivals(const struct shares *shares, const int *ranks, int size,
			  const double bytes[SIZES], double last[SIZES])
{
	const struct cost_env *env = shares->env;
	bool detailed = env->links->hosts <= DETAILED;

	for (int i = 0; i < size; i++)
		for (int j = 0; j < size; j++) {
			int from = env->host_of[ranks[i]], to = env->host_of[ranks[j]];
			double latency = cost_latency(env, from, to) + (size - 2) * COST_MESSAGE_S;
			double byte_s = 1 / (detailed ? share_of(shares, from, to) : shares->least);

			for (int k = 0; k < SIZES && i != j; k++)
				if (latency + bytes[k] * byte_s > last[k])
					last[k] = latency + bytes[k] * byte_s;
		}
}

/* The links are either busy throughout, or they wait for the first segment of one phase. */
static double phases_s(const struct shares *shares, const int *ranks, int size,
		       struct cost_phases phases)
{
	const double bytes[SIZES] = {
		[BOTH] = phases.first + phases.second,
		[LONGER] = fmax(phases.first, phases.second),
		[SEGMENT] = fmin(phases.segment, fmin(phases.first, phases.second)),
	};
	double last[SIZES] = { 0 };

	find_arrivals(shares, ranks, size, bytes, last);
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
			      phases_s(&shares, ranks, groups->sizes[g], phases) - seconds);
	for (int g = 0; g < total->groups; g++)
		total->seconds[g] += seconds;
	if (seconds > total->longest_s) {
		total->longest_s = seconds;
		total->cost = slowest;
	}
	cost_run_stage(total);
	free(shares.of_segment);
}

void cost_run_pairs(struct cost_total *total, const struct partition *groups, double bytes)
{
	cost_run_phases(total, groups, (struct cost_phases){ .first = bytes });
}

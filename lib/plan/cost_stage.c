/* A collective is a sequence of stages; in a stage all groups send at once, and the flow model
 * gives the finish time of each. */
#include "lib/plan/cost_stage.h"

#include <limits.h>
#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/flow.h"
#include "lib/links/host_classes.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/plan/cost_work.h"

struct cost_total cost_total_new(const struct cost_env *env, int groups, int hops)
{
	size_t count = (size_t)groups, most = (size_t)hops;

	return (struct cost_total){
		.env = env,
		.groups = groups,
		.stage = { .hops = xcalloc(most, sizeof(struct flow_hop)),
			   .flows = xcalloc(most, sizeof(struct flow)),
			   .group = xcalloc(most, sizeof(int)),
			   .finish = xcalloc(most, sizeof(double)) },
		.seconds = xcalloc(count, sizeof(double)),
		.latency = xcalloc(count, sizeof(double)),
		.in_stage = xcalloc(count, sizeof(struct cost_group)),
		.cost = { .limit = FLOW_BY_MOST },
	};
}

double cost_latency(const struct cost_env *env, int from, int to)
{
	return COST_ROUND_S + link_delay(links_pair(env->links, from, to));
}

/* Rate of a hop without other traffic; NAN or INFINITY: no limit. */
static double rate_of(const struct cost_env *env, struct flow_hop hop)
{
	return env->rates ? env->rates[links_cell(env->links, hop.from, hop.to)]
			  : links_rate(env->links, hop.from, hop.to);
}

double cost_message(const struct cost_env *env, int from, int to, double bytes)
{
	struct flow_hop hop = { env->host_of[from], env->host_of[to] };

	return cost_latency(env, hop.from, hop.to) + fmax(bytes / rate_of(env, hop), 0);
}

static struct flow *add_flow(struct cost_total *total, int group, double bytes)
{
	struct cost_stage *stage = &total->stage;
	struct flow *flow = &stage->flows[stage->count];

	stage->group[stage->count++] = group;
	*flow = (struct flow){ .hops = stage->hops + stage->hop_count,
			       .bytes = bytes,
			       .most = INFINITY };
	return flow;
}

static void add_hop(struct cost_total *total, struct flow *flow, int from, int to)
{
	total->stage.hops[total->stage.hop_count++] =
		(struct flow_hop){ total->env->host_of[from], total->env->host_of[to] };
	flow->count++;
}

/* Records a flow's bottleneck: the segment and the number of flows that cross it, or the slowest
 * hop. */
static void explain(struct cost_total *total, const struct flow *slow, int limit)
{
	const struct links *links = total->env->links;
	const struct cost_stage *stage = &total->stage;
	struct cost *cost = &total->cost;
	double slowest = INFINITY;

	cost->limit = limit;
	cost->crossing = 0;
	for (size_t i = 0; i < stage->hop_count && limit >= 0; i++)
		cost->crossing += link_crosses(&links->segments[limit], stage->hops[i].from,
					       stage->hops[i].to);
	for (size_t i = 0; i < slow->count; i++) {
		double rate = rate_of(total->env, slow->hops[i]);

		if (i > 0 && !(rate < slowest))
			continue;
		slowest = isnan(rate) ? INFINITY : rate;
		cost->from = slow->hops[i].from;
		cost->to = slow->hops[i].to;
	}
}

static void find_limit(struct cost_total *total, size_t slowest)
{
	struct cost_stage *stage = &total->stage;
	SCOPED_FREE double *rates = xcalloc(stage->count, sizeof(*rates));
	SCOPED_FREE int *limits = xcalloc(stage->count, sizeof(*limits));

	flow_rates(total->env->net, stage->flows, stage->count, rates, limits);
	explain(total, &stage->flows[slowest], limits[slowest]);
}

void cost_run_stage(struct cost_total *total)
{
	struct cost_stage *stage = &total->stage;
	size_t slowest = 0;
	double longest = flow_finish(total->env->net, stage->flows, stage->count, stage->finish);

	for (size_t f = 0; f < stage->count; f++) {
		double *of_group = &total->in_stage[stage->group[f]].seconds;

		*of_group = fmax(*of_group, stage->finish[f]);
		if (stage->finish[f] > stage->finish[slowest])
			slowest = f;
	}
	if (longest > total->longest_s && !total->env->brief)
		find_limit(total, slowest);
	total->longest_s = fmax(total->longest_s, longest);
	for (int g = 0; g < total->groups; g++) {
		total->seconds[g] += total->in_stage[g].seconds;
		total->latency[g] += fmax(total->in_stage[g].latency,
					  total->in_stage[g].least - total->in_stage[g].seconds);
		total->in_stage[g] = (struct cost_group){ 0 };
	}
	stage->count = stage->hop_count = 0;
}

struct cost cost_total_end(struct cost_total *total, double bytes_sent)
{
	struct cost cost = total->cost;

	for (int g = 0; g < total->groups; g++) {
		double seconds = total->seconds[g] + total->latency[g];

		if (g > 0 && seconds <= cost.seconds)
			continue;
		cost.seconds = seconds;
		cost.latency_s = total->latency[g];
		cost.slowest = g;
	}
	cost.bytes_sent = bytes_sent;
	free(total->stage.hops);
	free(total->stage.flows);
	free(total->stage.group);
	free(total->stage.finish);
	free(total->seconds);
	free(total->latency);
	free(total->in_stage);
	return cost;
}

/* Sets a lower bound for the latency of the group's stage. */
static void cost_wait_for(struct cost_total *total, int group, double latency)
{
	total->in_stage[group].latency = fmax(total->in_stage[group].latency, latency);
}

/*
 * Adds the latency of a ring with `passes` times s - 1 rounds. Segments are pipelined, so the links
 * are busy while others travel, and only one delay and the ranks' own work add to the transfer
 * time. But the ring takes at least as long as a segment needs for all rounds, followed by the rest
 * of its slice. Over successive steps, each hop counts equally often.
 */
static void add_ring_latency(struct cost_total *total, int group, const struct flow *flow,
			     int passes)
{
	const struct cost_env *env = total->env;
	double size = (double)flow->count, rounds = passes * (size - 1);
	struct coll_cost known = cost_of_ranks(&env->measured);
	double slice = flow->bytes / rounds,
	       segment = fmin(slice, (double)coll_cost_segment(&known));
	double delay_s = 0, byte_s = 0, slowest_s = 0;

	for (size_t i = 0; i < flow->count; i++) {
		struct flow_hop hop = flow->hops[i];
		double own_s = fmax(1 / rate_of(env, hop), 0);

		delay_s += cost_latency(env, hop.from, hop.to) / size;
		byte_s += own_s / size;
		slowest_s = fmax(slowest_s, own_s);
	}
	cost_wait_for(total, group, delay_s + (rounds - 1) * COST_ROUND_S);
	total->in_stage[group].least =
		fmax(total->in_stage[group].least,
		     rounds * (delay_s + segment * byte_s) + (slice - segment) * slowest_s);
}

/* Adds a ring whose hops carry `bytes` each. */
static void add_ring(struct cost_total *total, int group, const int *ranks, int size, int passes,
		     double bytes)
{
	struct flow *flow;

	if (size == 1)
		return;
	flow = add_flow(total, group, bytes);
	for (int i = 0; i < size; i++)
		add_hop(total, flow, ranks[i], ranks[(i + 1) % size]);
	add_ring_latency(total, group, flow, passes);
}

void cost_add_rings(struct cost_total *total, const struct partition *rings, int passes,
		    double bytes)
{
	const int *ranks = rings->ranks;

	PARTITION_GROUPS (rings, g, ranks) {
		int size = rings->sizes[g];

		add_ring(total, g % total->groups, ranks, size, passes,
			 passes * (size - 1) * bytes / size);
	}
}

void cost_add_gathers(struct cost_total *total, const struct partition *rings, double bytes)
{
	const int *ranks = rings->ranks;

	PARTITION_GROUPS (rings, g, ranks)
		add_ring(total, g % total->groups, ranks, rings->sizes[g], 1,
			 (rings->sizes[g] - 1) * bytes);
}

/* The first segment travels the longest path, and the others follow at the rate of the flow. */
void cost_add_trees(struct cost_total *total, const int *parents, int passes, double segment)
{
	const struct cost_env *env = total->env;
	SCOPED_FREE int *children = xcalloc((size_t)env->world, sizeof(*children));
	struct flow *flow = NULL;

	for (int rank = 0; rank < env->world; rank++)
		if (parents[rank] != rank)
			children[parents[rank]]++;
	for (int rank = 0; rank < env->world; rank++) {
		double path_s = 0;

		if (parents[rank] == rank)
			continue;
		if (!flow)
			flow = add_flow(total, 0, env->bytes);
		add_hop(total, flow, parents[rank], rank);
		if (passes == 2)
			add_hop(total, flow, rank, parents[rank]);
		for (int at = rank; parents[at] != at; at = parents[at])
			path_s += cost_message(env, parents[at], at, at == rank ? 0 : segment) +
				  (passes - 1) * cost_message(env, at, parents[at], segment) +
				  passes * children[parents[at]] * COST_ROUND_S;
		cost_wait_for(total, 0, path_s * ceil(env->bytes / COST_WINDOW_MAX));
	}
}

int cost_largest_group(const struct partition *partition)
{
	int largest = 1;

	for (int g = 0; g < partition->groups; g++)
		largest = partition->sizes[g] > largest ? partition->sizes[g] : largest;
	return largest;
}

void cost_add_message(struct cost_total *total, int group, int from, int to, double bytes)
{
	struct flow *flow = add_flow(total, group, bytes);

	add_hop(total, flow, from, to);
	cost_wait_for(total, group, cost_latency(total->env, flow->hops->from, flow->hops->to));
}

struct partition cost_across_groups(const struct partition *partition)
{
	int slices = cost_largest_group(partition), groups = partition->groups;
	struct partition rings = partition_cut(slices * groups, NULL, slices);

	for (int j = 0; j < slices; j++) {
		const int *ranks = partition->ranks;

		PARTITION_GROUPS (partition, g, ranks)
			rings.ranks[j * groups + g] = ranks[j % partition->sizes[g]];
	}
	return rings;
}

/* All-to-all stages, which have too many messages to simulate each one. */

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
	SCOPED_FREE int *inside = xcalloc(index->count, sizeof(*inside));
	SCOPED_FREE int *here = xcalloc(env->links->hosts, sizeof(*here));
	const int *ranks = groups->ranks;

	PARTITION_GROUPS (groups, g, ranks)
		count_cuts(env, ranks, groups->sizes[g], inside, flows);
	for (size_t s = 0; s < index->count; s++)
		if (!index->sides[s].is_cut)
			flows[s] = crossing_of(env, &env->links->segments[s], groups, here);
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
	SCOPED(host_classes_release) struct host_classes group = host_classes_new(env->links);
	const int *ranks = groups->ranks;

	PARTITION_GROUPS (groups, g, ranks) {
		for (int i = 0; i < groups->sizes[g]; i++)
			host_classes_add(&group, (size_t)env->host_of[ranks[i]]);
		shares.delay_s[g] = scan_pairs(&shares, &group, slowest);
		host_classes_clear(&group);
	}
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

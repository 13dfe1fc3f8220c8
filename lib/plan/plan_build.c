/* Builds the list of plans: orders of the ranks, all candidates on them, and the choice. */
#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/flow.h"
#include "lib/links/host_classes.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/plan/choice_quality.h"
#include "lib/plan/cost_work.h"
#include "lib/plan/plan.h"
#include "lib/plan/plan_draft.h"
#include "lib/plan/plan_search.h"
#include "lib/system/clock.h"

/* Required advantage of other plans over the default algorithm. */
static const double WORTH = 1.05;

/* Rate of all links if none is known. It only ranks the plans for a uniform network. */
static const double ASSUMED_BYTES_PER_S = 12.5e6;

/* Fraction of the search time for the order of the ring. */
static const double RING_PART = 0.3;

static double ring_seconds(void *arg, const int *order)
{
	const struct plan_draft *draft = arg;
	SCOPED(partition_release) struct partition ring = partition_flat(draft->env->world, order);
	struct cost_env env = draft->cost;

	env.brief = true;
	return cost_ring(&env, &ring).seconds;
}

/* Searches the best order for a ring. The rack order stays unless another is clearly faster. */
static int *search_ring(struct plan_draft *draft)
{
	const int *major = draft->layout.rack.ranks;
	int world = draft->env->world;
	size_t bytes = (size_t)world * sizeof(int);
	int *best = memcpy(xmalloc(bytes), major, bytes);
	struct plan_search search = { .order = best,
				      .world = world,
				      .ring = true,
				      .seconds = ring_seconds,
				      .arg = draft,
				      .seed = draft->env->seed };
	double left = draft->deadline - clock_now(), major_s = ring_seconds(draft, major);

	plan_greedy_order(best, draft->cost.links, draft->rates, draft->cost.host_of, world);
	if (ring_seconds(draft, best) >= major_s)
		memcpy(best, major, bytes);
	search.deadline = clock_now() + left * RING_PART;
	if (plan_search_run(&search) * PLAN_TIE >= major_s)
		memcpy(best, major, bytes);
	return best;
}

static struct cost_measured measure(const struct plan_draft *draft, const int *order)
{
	SCOPED(partition_release) struct partition all = partition_flat(draft->env->world, order);

	return cost_measure(&draft->cost, &all);
}

static void find_orders(struct plan_draft *draft)
{
	struct plan_order *major = &draft->orders[ORDER_MAJOR], *best = &draft->orders[ORDER_BEST];
	int world = draft->env->world;

	draft->given = (struct plan_order){ "given order", xcalloc((size_t)world, sizeof(int)) };
	for (int i = 0; i < world; i++)
		draft->given.ranks[i] = i;
	*major = (struct plan_order){ "searched order", draft->layout.rack.ranks };
	if (draft->layout.racks > 0) {
		major->name = "rack-major";
		draft->orders[ORDER_INTERLEAVED] =
			(struct plan_order){ "interleaved", draft->layout.interleaved };
	} else if (plan_orders_equal(draft, major, &draft->given)) {
		major->name = draft->given.name;
	}
	*best = (struct plan_order){ "searched order", search_ring(draft) };
	if (plan_orders_equal(draft, best, major))
		best->name = major->name;
	draft->given_network = draft->cost.measured = measure(draft, best->ranks);
	if (!plan_orders_equal(draft, best, &draft->given))
		draft->given_network = measure(draft, draft->given.ranks);
}

/* Steps until consensus. */
static int period(const struct plan *plan)
{
	return plan->exact_after > 0 ? plan->exact_after : plan->schedule.phases;
}

/* Periodic averaging is faster on any network, so its period is the user's choice. A flat allreduce
 * of a large model needs too much memory. */
static bool may_win(const struct plan *plan, const struct plan_env *env, bool defaults_only)
{
	if (plan->on_request)
		return false;
	if (defaults_only)
		return plan->automatic && !plan->compressed;
	if (plan->kind == PLAN_DS_SYNC)
		return !env->equal_weights;
	if (plan->kind == PLAN_FLAT)
		return plan->automatic || plan->bytes_sent <= COST_WINDOW_MAX;
	return plan->kind != PLAN_LOCAL_SGD;
}

/* Index of the plan that reaches a loss soonest; ties go to the earliest consensus. */
static size_t fastest(const struct plan_list *list, const struct plan_env *env, bool defaults_only)
{
	size_t best = list->count;
	double most;

	for (size_t i = 0; i < list->count; i++)
		if (may_win(&list->plans[i], env, defaults_only) &&
		    (best == list->count ||
		     plan_seconds(&list->plans[i]) < plan_seconds(&list->plans[best])))
			best = i;
	assert(best < list->count);
	most = plan_seconds(&list->plans[best]) * PLAN_TIE;
	for (size_t i = 0; i < list->count; i++)
		if (may_win(&list->plans[i], env, defaults_only) &&
		    plan_seconds(&list->plans[i]) <= most &&
		    period(&list->plans[i]) < period(&list->plans[best]))
			best = i;
	return best;
}

static int by_seconds(const void *left, const void *right)
{
	const struct plan *a = left, *b = right;

	if (plan_seconds(a) != plan_seconds(b))
		return plan_seconds(a) < plan_seconds(b) ? -1 : 1;
	return period(a) != period(b) ? period(a) - period(b) : strcmp(a->name, b->name);
}

/* Sorts by the time to a given loss, with the choice first. */
static void rank_plans(struct plan_list *list, const struct plan_env *env)
{
	size_t usual = fastest(list, env, true), best = fastest(list, env, false);
	struct plan first;

	if (plan_seconds(&list->plans[usual]) < plan_seconds(&list->plans[best]) * WORTH)
		best = usual;
	first = list->plans[best];
	list->plans[best] = list->plans[0];
	list->plans[0] = first;
	qsort(list->plans + 1, list->count - 1, sizeof(first), by_seconds);
}

/* Compute time of the slowest host with ranks. */
static double compute_of(const struct plan_env *env)
{
	double slowest = 0;

	if (!isnan(env->compute_s))
		return env->compute_s;
	for (int i = 0; i < env->world && env->links->compute_s; i++)
		slowest = fmax(slowest, env->links->compute_s[env->host_of[i]]); /* NAN loses */
	return slowest;
}

/* [hosts] True for hosts with ranks. Caller frees. */
static bool *hosts_here(const struct plan_env *env)
{
	bool *here = xcalloc(env->links->hosts, sizeof(*here));

	for (int i = 0; i < env->world; i++)
		here[env->host_of[i]] = true;
	return here;
}

/* Counts the pairs of hosts with ranks, and those without a rate. Returns the lowest known rate and
 * the longest known round trip. */
static struct link_pair worst_pair(const struct plan_draft *draft)
{
	const struct links *links = &draft->links;
	struct link_pair worst = { .bytes_per_s = INFINITY, .rtt_s = NAN };
	SCOPED(host_classes_release) struct host_classes classes = host_classes_new(links);
	SCOPED_FREE bool *here = hosts_here(draft->env);

	for (size_t h = 0; h < links->hosts; h++)
		if (here[h])
			host_classes_add(&classes, h);
	for (size_t a = 0; a < classes.count; a++)
		for (size_t b = 0; b < classes.count; b++) {
			size_t to, pairs = host_classes_pairs(&classes, a, b, &to);
			size_t cell = links_cell(links, classes.entries[a].first, to);

			if (pairs == 0)
				continue;
			draft->out->pairs += pairs;
			draft->out->unmeasured += isnan(draft->rates[cell]) ? pairs : 0;
			worst.bytes_per_s = fmin(worst.bytes_per_s, draft->rates[cell]);
			worst.rtt_s = fmax(worst.rtt_s, links->pairs[cell].rtt_s);
		}
	return worst;
}

/* Assumes the worst known values for pairs without a rate, in a copy of the pairs. */
static void assume_unknown(struct plan_draft *draft)
{
	struct link_pair worst = worst_pair(draft);
	size_t cells = links_cells(&draft->links);

	if (draft->out->unmeasured == 0)
		return;
	if (draft->out->unmeasured == draft->out->pairs)
		worst.bytes_per_s = ASSUMED_BYTES_PER_S;
	draft->links.pairs = xcalloc(cells, sizeof(worst));
	for (size_t i = 0; i < cells; i++) {
		struct link_pair *pair = &draft->links.pairs[i];

		*pair = draft->env->links->pairs[i];
		if (!isnan(draft->rates[i]))
			continue;
		pair->bytes_per_s = draft->rates[i] = worst.bytes_per_s;
		if (isnan(pair->rtt_s) && isnan(pair->rtt_min_s))
			pair->rtt_s = worst.rtt_s;
	}
}

/* Compute time of the slowest host, relative to the median. */
static double slowness(const struct plan_env *env)
{
	const struct links *links = env->links;
	SCOPED_FREE double *seconds = xcalloc(links->hosts, sizeof(*seconds));
	double middle;
	size_t count = 0;
	SCOPED_FREE bool *here = hosts_here(env);

	for (size_t h = 0; links->compute_s && h < links->hosts; h++)
		if (here[h] && links->compute_s[h] > 0)
			seconds[count++] = links->compute_s[h];
	middle = numbers_median(seconds, count);
	return count > 0 ? seconds[count - 1] / middle : 1;
}

static struct cost_codec codec_of(const struct plan_env *env)
{
	struct cost_codec codec = env->codec;
	double slow = codec.ratio > 0 ? slowness(env) : 1;

	codec.encode_s *= slow;
	codec.decode_s *= slow;
	if (env->buckets > 0)
		codec.bucket_bytes = env->bytes / env->buckets;
	return codec;
}

/* Passes the network parameters on to the ranks, unless some are only assumed. */
static void set_networks(const struct plan_draft *draft)
{
	if (draft->out->unmeasured > 0)
		return;
	for (size_t i = 0; i < draft->out->count; i++) {
		struct plan *plan = &draft->out->plans[i];

		plan->network = plan->on_request ? draft->given_network : draft->cost.measured;
		if (plan->islands || plan->kind == PLAN_HIERARCHICAL)
			plan->inside = cost_measure(&draft->cost, &plan->schedule.phase[0]);
	}
}

void plan_draft_begin(struct plan_draft *draft, const struct plan_env *env, struct plan_list *out)
{
	assert(env->world > 0);
	*out = (struct plan_list){ 0 };
	*draft = (struct plan_draft){ .env = env,
				      .links = *env->links,
				      .cost = { .links = &draft->links,
						.host_of = env->host_of,
						.world = env->world,
						.bytes = env->bytes,
						.codec = codec_of(env) },
				      .compute_s = compute_of(env),
				      .deadline = clock_now() + env->search_s,
				      .out = out };
	draft->cost.net = flow_net_new(&draft->links);
	draft->cost.rates = draft->rates = segment_index_rates(flow_net_index(draft->cost.net));
	assume_unknown(draft);
	draft->layout = plan_layout_new(flow_net_index(draft->cost.net), draft->rates, env->host_of,
					env->world);
	find_orders(draft);
}

void plan_draft_release(struct plan_draft *draft)
{
	free(draft->given.ranks);
	free(draft->orders[ORDER_BEST].ranks);
	free(draft->rates);
	plan_layout_release(&draft->layout);
	flow_net_free(draft->cost.net);
	if (draft->links.pairs != draft->env->links->pairs)
		free(draft->links.pairs);
}

int plan_build(struct plan_list *out, const struct plan_env *env, struct error *err)
{
	struct plan_draft draft;

	plan_draft_begin(&draft, env, out);
	if (out->unmeasured > 0 && out->unmeasured == out->pairs && !env->assumes_links) {
		plan_draft_release(&draft);
		return error_set(err, "the bandwidth between two of the hosts is unknown; measure "
				      "it with `dstrain probe`");
	}
	plan_add_bsp(&draft, false);
	if (env->world > 2)
		plan_add_ds_sync(&draft, false);
	if (env->codec.ratio > 0 && env->world > 1)
		plan_add_bsp(&draft, true);
	if (env->codec.ratio > 0 && env->world > 2 && !env->momentum) /* has no differences */
		plan_add_ds_sync(&draft, true);
	if (env->islands)
		plan_add_islands(&draft);
	if (env->world > 1 && env->consensus_period > 1)
		plan_add_local_sgd(&draft);
	for (struct plan *plan = out->plans; plan < out->plans + out->count; plan++) {
		if (!plan_is_allreduce(plan))
			plan->distance = schedule_distance(&plan->schedule);
		plan->factor = choice_plan_factor(plan, env);
	}
	set_networks(&draft);
	rank_plans(out, env);
	plan_draft_release(&draft);
	return 0;
}

/* Prices the ways in which a fixed set of ranks can synchronise. */
#include "lib/plan/choice_methods.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/links/links.h"
#include "lib/plan/choice_quality.h"
#include "lib/plan/plan_draft.h"

enum {
	BLOCK = 256,	      /* elements that share a scale */
	LONGEST_PERIOD = 512, /* steps */
	FEWEST_ROUNDS = 16,   /* averages in a run */
	CONSENSUS_PERIOD = 8, /* see struct plan_env */
};

static const double ENCODE_S = 0.6e-9, DECODE_S = 0.2e-9; /* per byte of float32 */
static const double SWITCH_GAIN = 1.15; /* required to replace the choice that is in force */

/* The ranks, their network, and the best choices so far. */
struct pricing {
	const struct choice_env *env;
	struct plan_env plan_env;
	struct plan_draft draft;
	struct partition all;
	const struct partition *islands; /* NULL: there are none */
	bool timed;			 /* the compute time is known */
	struct choice best[CHOICE_LEVELS];
};

double choice_time(const struct choice *choice, const struct choice_env *env)
{
	const struct choice *current = env->current;
	bool stays = current && choice->world == current->world && !choice->keeps &&
		     strcmp(choice->settings, current->settings) == 0;

	return choice->step_s * choice->factor / (stays ? SWITCH_GAIN : 1);
}

static struct cost_env quantised(const struct pricing *pricing, int bits)
{
	struct cost_env env = pricing->draft.cost;

	env.codec = (struct cost_codec){ .ratio = bits / 32.0 + 1.0 / BLOCK,
					 .sum_ratio = fmin(bits + 1, 8) / 32 + 1.0 / BLOCK,
					 .encode_s = ENCODE_S,
					 .decode_s = DECODE_S };
	return env;
}

static void add_scheme(struct buf *settings, struct buf *summary, int bits)
{
	if (bits == 0) {
		buf_addf(settings, " compress=none");
		return;
	}
	buf_addf(settings, " compress=qsgd compress.bits=%d compress.block=%d", bits, BLOCK);
	buf_addf(summary, ", %d bits", bits);
}

/* A method with its price, and the beginnings of its settings and summary. */
struct offer {
	struct choice_method method;
	struct buf settings, summary;
	enum cost_method way; /* COST_CHOSEN: the settings name no collective */
	struct cost cost;     /* of one exchange */
	double exposed_s;     /* per step */
	const struct plan *plan;
	bool islands;
};

static struct plan plan_of_islands(const struct partition *islands, int world)
{
	struct plan plan = { .kind = PLAN_HIERARCHICAL,
			     .name = xasprintf("%d islands", islands->groups),
			     .bottleneck = xstrdup(""),
			     .schedule = schedule_new(world, 1) };

	partition_copy(&plan.schedule.phase[0], islands);
	return plan;
}

static void consider(struct pricing *pricing, struct offer *offer)
{
	const struct choice_env *env = pricing->env;
	double period = (double)offer->method.period, compute_s = pricing->draft.compute_s;
	struct choice *best = &pricing->best[offer->method.level];
	struct choice choice = {
		.world = env->world,
		.level = offer->method.level,
		.most = env->most,
		.period = offer->method.period,
		.compute_s = compute_s,
		.comm_s = env->slowdown * offer->cost.seconds / period,
		.step_s = compute_s + offer->cost.codec_s / period + offer->exposed_s,
		.factor = choice_factor(&offer->method, env),
	};

	add_scheme(&offer->settings, &offer->summary, offer->method.bits);
	if (offer->way != COST_CHOSEN)
		buf_addf(&offer->settings, " compress.collective=%s",
			 offer->way == COST_GATHER ? "gather" : "owners");
	choice.settings = buf_take(&offer->settings);
	choice.summary = buf_take(&offer->summary);
	if (best->world && choice_time(&choice, env) * PLAN_TIE >= choice_time(best, env)) {
		choice_release(&choice);
		return;
	}
	choice.why = offer->plan ? xstrdup(offer->plan->bottleneck)
				 : plan_bottleneck(&pricing->draft.cost, &offer->cost);
	if (offer->plan)
		plan_copy(&choice.plan, offer->plan);
	else if (offer->islands)
		choice.plan = plan_of_islands(pricing->islands, env->world);
	choice_release(best);
	*best = choice;
}

/* The last bucket of gradients cannot overlap with the backward pass. */
static double gradients_exposed(const struct pricing *pricing, double comm_s)
{
	const struct plan_env *env = &pricing->plan_env;

	return fmax(plan_exposed(&pricing->draft, comm_s, env->bsp_overlap),
		    comm_s / fmax(env->bytes / env->bucket_bytes, 1));
}

static void offer_bsp(struct pricing *pricing, int bits, enum cost_method way, bool islands)
{
	struct cost_env env = bits ? quantised(pricing, bits) : pricing->draft.cost;
	struct offer offer = { .method = { bits ? CHOICE_QUANTISED : CHOICE_EXACT, bits, 1, 1 },
			       .way = way,
			       .islands = islands };

	if (islands)
		offer.cost = (bits ? cost_across : cost_hierarchical)(&env, pricing->islands);
	else
		offer.cost = bits ? cost_opaque(&env, &pricing->all, way)
				  : cost_auto(&env, &pricing->all);
	offer.exposed_s = gradients_exposed(pricing, pricing->env->slowdown * offer.cost.seconds);
	buf_addf(&offer.settings, "sync=bsp%s", islands ? " sync.allreduce=hierarchical" : "");
	buf_addf(&offer.summary, "gradients in every step");
	if (islands)
		buf_addf(&offer.summary, ", summed within %d islands first",
			 pricing->islands->groups);
	consider(pricing, &offer);
}

static void offer_gradients(struct pricing *pricing)
{
	static const int widths[] = { 8, 4 };

	offer_bsp(pricing, 0, COST_CHOSEN, false);
	if (pricing->islands)
		offer_bsp(pricing, 0, COST_CHOSEN, true);
	if (pricing->env->most < CHOICE_QUANTISED || pricing->env->world == 1)
		return;
	for (size_t i = 0; i < ARRAY_SIZE(widths); i++) {
		offer_bsp(pricing, widths[i], COST_GATHER, false);
		offer_bsp(pricing, widths[i], COST_OWNERS, false);
		if (pricing->islands)
			offer_bsp(pricing, widths[i], COST_CHOSEN, true);
	}
}

/* The planner finds the groups. */
static void offer_overlap(struct pricing *pricing)
{
	struct plan_draft draft = pricing->draft;
	struct plan_list list = { 0 };
	double slowdown = pricing->env->slowdown;

	draft.cost = quantised(pricing, 4);
	draft.compute_s /= slowdown;
	draft.out = &list;
	plan_add_ds_sync(&draft, true);
	for (const struct plan *plan = list.plans; plan < list.plans + list.count; plan++) {
		struct offer offer = {
			.method = { CHOICE_OVERLAP, 4, 1, pricing->env->world },
			.cost = { .seconds = plan->comm_s, .codec_s = plan->codec_s },
			.exposed_s = slowdown * (plan->step_s - plan->compute_s - plan->codec_s),
			.plan = plan,
		};

		buf_addf(&offer.settings, "sync=ds_sync sync.variant=overlap");
		buf_addf(&offer.summary, "overlapped DS-Sync");
		consider(pricing, &offer);
	}
	plan_list_release(&list);
}

/* Lengthens the period until computation hides the exchange. */
static void offer_periods(struct pricing *pricing, enum cost_method way)
{
	const struct choice_env *env = pricing->env;
	struct cost_env coded = quantised(pricing, 4);
	size_t longest = env->steps ? env->steps / FEWEST_ROUNDS : LONGEST_PERIOD;
	struct cost cost;
	double exposed_s = INFINITY;

	coded.codec.feedback = true;
	cost = cost_opaque(&coded, &pricing->all, way);
	for (size_t period = 1; period <= longest && period <= LONGEST_PERIOD && exposed_s > 0;
	     period += period < 4 ? 1 : period / 2) {
		struct offer offer = { .method = { CHOICE_STREAM, 4, period, env->world },
				       .way = way,
				       .cost = cost };

		offer.exposed_s = exposed_s = plan_exposed(
			&pricing->draft, env->slowdown * cost.seconds / (double)period, 1);
		buf_addf(&offer.settings, "sync=local_sgd sync.period=%zu sync.delay=%zu", period,
			 period);
		buf_addf(&offer.summary, "averages in the background every %zu steps", period);
		consider(pricing, &offer);
	}
}

static void offer_weights(struct pricing *pricing)
{
	const struct choice_env *env = pricing->env;

	if (!pricing->timed || env->world == 1)
		return;
	if (env->most >= CHOICE_OVERLAP && env->world > 2)
		offer_overlap(pricing);
	if (env->most >= CHOICE_STREAM) {
		offer_periods(pricing, COST_GATHER);
		offer_periods(pricing, COST_OWNERS);
	}
}

void choice_methods(struct choices *out, const struct choice_env *env, double compute_s)
{
	struct plan_list unused = { 0 };
	struct pricing pricing = {
		.env = env,
		.plan_env = { .links = env->links,
			      .host_of = env->host_of,
			      .world = env->world,
			      .bytes = env->bytes,
			      .compute_s = isnan(compute_s) ? 0 : compute_s,
			      .bsp_overlap = plan_bsp_overlap(env->bytes, env->bucket_bytes),
			      .ds_overlap = 1,
			      .bucket_bytes = env->bucket_bytes,
			      .consensus_period = CONSENSUS_PERIOD },
		.all = partition_flat(env->world, NULL),
		.timed = !isnan(compute_s),
	};

	plan_draft_begin(&pricing.draft, &pricing.plan_env, &unused);
	if (pricing.draft.layout.racks > 1 && pricing.draft.layout.racks < env->world)
		pricing.islands = &pricing.draft.layout.rack;
	offer_gradients(&pricing);
	offer_weights(&pricing);
	for (int level = 0; level < CHOICE_LEVELS; level++) {
		pricing.best[level].exact_s = pricing.best[CHOICE_EXACT].step_s;
		if (pricing.best[level].world)
			choices_add(out, &pricing.best[level]);
	}
	for (int level = 0; level < CHOICE_LEVELS; level++)
		choice_release(&pricing.best[level]);
	plan_draft_release(&pricing.draft);
	partition_release(&pricing.all);
}

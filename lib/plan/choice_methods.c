/* Prices the ways in which a fixed set of ranks can synchronise. */
#include "lib/plan/choice_methods.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/plan/choice_memory.h"
#include "lib/plan/choice_quality.h"
#include "lib/plan/plan_draft.h"

enum {
	BLOCK = 256,	      /* elements that share a scale */
	SUM_BYTES = 512,      /* statistics of a layer */
	CONSENSUS_PERIOD = 8, /* see struct plan_env */
};

static const double ENCODE_S = 0.6e-9, DECODE_S = 0.2e-9; /* per byte of float32 */
/* Per byte, assumed: a copy over PCIe 3.0 and one within host memory; PyTorch's passes over a
 * float32 in the memory of a GPU, at 600 GB/s. */
static const double COPY_S = 0.08e-9, MOVE_S = 0.1e-9, GPU_CODING_S = 0.025e-9;
static const double SWITCH_GAIN = 1.15; /* required to replace the choice that is in force */
static const double ENDING_POWER = 3;	/* of the step factor, at the end of a run */
/* Step factors up to CLOSE end near bsp's loss. From COSTLY on they do not, and need to reach a
 * given loss CLEARLY sooner than other settings that are also FAST, relative to bsp. */
static const double CLOSE = 1.15, COSTLY = 1.2, CLEARLY = 1.15, FAST = 2;
static const double UNEQUAL = 1.05; /* least multiplier of the time if the weights differ */

enum { PRICING_BITS = 4 }; /* per element; more hardly improve the quality */
/* Factors have 3 bits per value, with their scales. */
static const struct cost_codec FACTORS = { .ratio = 3.2 / 32,
					   .encode_s = 2.5e-9,
					   .decode_s = 0.5e-9 };
static const double FLOPS_PER_S = 45e9;	 /* of one core, until it is measured */
static const double FACTORS_GAIN = 1.05; /* required to prefer them to whole gradients */
static const double LONG_S = 0.25;	 /* longer sums use them before the steps are timed */
static const double MOST_VALUES = 0.15, FREE_VALUES = 4e6; /* per parameter, and in addition */
static const double LARGE_BYTES = 40e6; /* such weights are averaged in quarters, to save memory */
#define PRICING_SHARE 0.03		/* of the elements that a sparse update has */

/* The ranks, their network, and the best choices so far. */
struct pricing {
	const struct choice_env *env;
	struct plan_env plan_env;
	struct plan_draft draft;
	struct partition all;
	bool reorders;			 /* `all` is in rack order instead of the given one */
	const struct partition *islands; /* NULL: there are none */
	double sums_s;			 /* time of env->sums */
	bool timed;			 /* the compute time is known */
	struct choice best[CHOICE_LEVELS];
};

/* A method with its price, and the beginnings of its settings and summary. */
struct offer {
	struct choice_method method;
	struct buf settings, summary;
	enum cost_method way; /* COST_CHOSEN: the settings name no collective */
	struct cost cost;     /* of one exchange */
	double exposed_s;     /* per step */
	size_t copies;	      /* of the floats from a GPU and back per period, unless offloaded */
	const struct plan *plan;
	bool islands;
};

bool choice_is_allowed(const struct choice *choice, const struct choice_env *env)
{
	return choice->level == CHOICE_EXACT ||
	       (choice_safer_level(choice) < env->most && !env->excludes[choice_kind(choice)]);
}

bool choice_is_needless(const struct choice *choice, const struct choice *safer)
{
	return safer->level < choice->level && safer->factor <= choice->factor && !safer->keeps &&
	       choice->step_s + choice->pause_s >=
		       CHOICE_NO_GAIN * (safer->step_s + safer->pause_s);
}

/* Returns a multiplier of the time of a costly setting. The longer step still counts as FAST, so
 * settings that are not FAST gain nothing from it. */
static double quality_handicap(const struct choice *choice)
{
	double costly = fmin((choice->factor - CLOSE) / (COSTLY - CLOSE), 1);
	double most = choice->exact_s / FAST / (choice->step_s + choice->pause_s);

	return fmax(fmin(1 + costly * (CLEARLY - 1), most),
		    choice->level > CHOICE_QUANTISED ? UNEQUAL : 1);
}

double choice_weighed(const struct choice *choice, const struct choice_env *env)
{
	return choice_seconds(choice) * quality_handicap(choice) *
	       choice_memory_handicap(choice, env) *
	       (env->ending ? pow(choice->factor, ENDING_POWER - 1) : 1);
}

double choice_time(const struct choice *choice, const struct choice_env *env)
{
	const struct choice *current = env->current;
	bool stays = current && choice->world == current->world && !choice->keeps &&
		     strcmp(choice->settings, current->settings) == 0;

	return choice_weighed(choice, env) / (stays ? SWITCH_GAIN : 1);
}

/* Returns the cost model of messages with PRICING_BITS per element. */
static struct cost_env pricing_quantised(const struct pricing *pricing)
{
	struct cost_env env = pricing->draft.cost;

	env.codec = (struct cost_codec){ .ratio = PRICING_BITS / 32.0 + 1.0 / BLOCK,
					 .sum_ratio = (PRICING_BITS + 1) / 32.0 + 1.0 / BLOCK,
					 .encode_s = ENCODE_S,
					 .decode_s = DECODE_S };
	return env;
}

static void add_scheme(struct buf *settings, struct buf *summary,
		       const struct choice_method *method)
{
	if (method->level == CHOICE_EXACT) {
		buf_addf(settings, " compress=none");
	} else if (method->level == CHOICE_SPARSE) {
		buf_addf(settings,
			 " compress=topk compress.share=%g compress.chunk=4096 "
			 "compress.bits=2",
			 PRICING_SHARE);
		buf_addf(summary, ", largest %g %% of the changes", 100 * PRICING_SHARE);
	} else if (method->factors) {
		buf_addf(settings, " compress=powersgd compress.bits=3 compress.rank=%zu",
			 method->factors->rank);
		if (method->factors->right > 0)
			buf_addf(summary, ", rank-%zu factors", method->factors->rank);
		else
			buf_addf(summary, ", 3 bits");
	} else {
		buf_addf(settings, " compress=qsgd compress.bits=%d compress.block=%d",
			 method->bits, BLOCK);
		buf_addf(summary, ", %d bits", method->bits);
	}
}

/* Returns the islands, or else the order of all ranks. */
static struct plan plan_of(const struct partition *groups, bool islands, int world)
{
	struct plan plan = { .kind = islands ? PLAN_HIERARCHICAL : PLAN_RING,
			     .name = islands ? xasprintf("%d islands", groups->groups)
					     : xstrdup("ring, rack-major"),
			     .bottleneck = xstrdup(""),
			     .schedule = schedule_new(world, 1) };

	partition_copy(&plan.schedule.phase[0], groups);
	return plan;
}

/* Returns pricing_local for weights that stay on GPUs. Each average uploads the change, and either
 * downloads floats, or uploads the reference and downloads codes. The host decodes. */
static double pricing_offloaded(const struct pricing *pricing, const struct offer *offer)
{
	const struct choice_env *env = pricing->env;
	double host_s = offer->cost.codec_s, byte_s = 2 * COPY_S + MOVE_S;
	double own = offer->way == COST_OWNERS ? 1 - 1.0 / env->world : 1; /* of the encoding */

	if (!offer->method.bits)
		return host_s + env->bytes * byte_s;
	byte_s +=
		MOVE_S + GPU_CODING_S + pricing_quantised(pricing).codec.ratio * (COPY_S + MOVE_S);
	return fmax(fmax(host_s - own * env->bytes * ENCODE_S, 0) + env->bytes * byte_s,
		    env->gpus < env->world ? host_s : 0);
}

/* Returns the time per period for encoding, decoding and copies between GPUs and their hosts. */
static double pricing_local(const struct pricing *pricing, const struct offer *offer)
{
	const struct choice_env *env = pricing->env;
	const struct choice_method *method = &offer->method;
	struct cost_codec codec = pricing_quantised(pricing).codec;
	bool gathers = offer->way == COST_GATHER;
	double flops_per_s = env->flops_per_s > 0 ? env->flops_per_s : FLOPS_PER_S;
	double terms = gathers ? env->world : 1;
	double copied = codec.ratio + (gathers ? terms * codec.ratio : codec.sum_ratio);
	double gpu_s = (1 + terms) * GPU_CODING_S + copied * (COPY_S + MOVE_S) +
		       (gathers ? 0 : ENCODE_S / env->world + DECODE_S);

	if (method->factors)
		return offer->cost.codec_s + env->bytes / sizeof(float) *
						     cost_factors_seconds(method->factors,
									  flops_per_s,
									  env->gpus >= env->world);
	if (env->gpus && method->level > CHOICE_QUANTISED && !offer->islands)
		return pricing_offloaded(pricing, offer);
	/* GPUs encode some sums too (runtime/exchange/offload.h); other ranks take longer. */
	if (env->gpus && method->level == CHOICE_QUANTISED && !offer->islands && copied < 1)
		return fmax(env->bytes * gpu_s, env->gpus < env->world ? offer->cost.codec_s : 0);
	return offer->cost.codec_s +
	       (env->gpus ? (double)offer->copies * 2 * env->bytes * COPY_S : 0);
}

/* Keeps the offer if it is the best of its level. Releases its buffers. */
static void pricing_consider(struct pricing *pricing, struct offer *offer)
{
	const struct choice_env *env = pricing->env;
	double period = (double)offer->method.period, compute_s = pricing->draft.compute_s;
	double local_s = pricing_local(pricing, offer) / fmax(env->slices, 1);
	SCOPED_FREE char *limit = NULL;
	struct choice *best = &pricing->best[offer->method.level];
	double gain = offer->method.factors && choice_kind(best) == CHOICE_GRADIENTS ? FACTORS_GAIN
										     : PLAN_TIE;
	struct choice choice = {
		.world = env->world,
		.level = offer->method.level,
		.most = env->most,
		.period = offer->method.period,
		.compute_s = compute_s,
		.comm_s = env->slowdown * offer->cost.seconds / period,
		.step_s = compute_s + local_s / period + offer->exposed_s,
		.exact_s = pricing->best[CHOICE_EXACT].step_s,
		.factor = choice_factor(&offer->method, env),
	};

	if (choice.level > CHOICE_QUANTISED)
		choice.pause_s =
			env->averages *
			(env->average_s > 0 ? env->average_s : pricing->best[CHOICE_EXACT].comm_s);
	add_scheme(&offer->settings, &offer->summary, &offer->method);
	if (offer->way != COST_CHOSEN)
		buf_addf(&offer->settings, " compress.collective=%s",
			 offer->way == COST_GATHER ? "gather" : "owners");
	choice.settings = buf_take(&offer->settings);
	choice.summary = buf_take(&offer->summary);
	choice.wait_s = choice.step_s - compute_s;
	choice.prior_factor = choice.factor;
	choice_memory_correct(&choice, env);
	if (!choice_is_allowed(&choice, env) ||
	    (best->world && choice_time(&choice, env) * gain >= choice_time(best, env))) {
		choice_release(&choice);
		return;
	}
	offer->cost.seconds /= period; /* a latency is shown per step, like the prediction */
	offer->cost.latency_s /= period;
	limit = offer->plan ? xstrdup(offer->plan->bottleneck)
			    : plan_bottleneck(&pricing->draft.cost, &offer->cost);
	choice.why = xasprintf("bottleneck: %s", limit);
	if (offer->plan)
		plan_copy(&choice.plan, offer->plan);
	else if (offer->islands)
		choice.plan = plan_of(pricing->islands, true, env->world);
	else if (pricing->reorders)
		choice.plan = plan_of(&pricing->all, false, env->world);
	if (pricing->reorders)
		choice.plan.network = pricing->draft.cost.measured;
	choice_release(best);
	*best = choice;
}

/* Returns the part of a sum of gradients that the backward pass does not hide. The last bucket of
 * gradients cannot overlap with the backward pass. */
static double pricing_exposed(const struct pricing *pricing, double comm_s)
{
	const struct plan_env *env = &pricing->plan_env;

	return fmax(plan_exposed(&pricing->draft, comm_s, env->bsp_overlap),
		    comm_s / fmax(env->bytes / env->bucket_bytes, 1));
}

/* The two sums of factors are priced as equal halves. */
static struct cost pricing_sums(const struct pricing *pricing, const struct offer *offer)
{
	const struct cost_factors *factors = offer->method.factors;
	struct cost_env env = pricing_quantised(pricing);
	double sums = factors && factors->right > 0 ? 2 : 1;
	struct cost cost;

	if (!offer->method.bits) {
		env.bytes /= pricing->env->halves && !offer->islands ? 2 : 1;
		return offer->islands ? cost_hierarchical(&env, pricing->islands)
				      : cost_auto(&env, &pricing->all);
	}
	if (factors) {
		env.codec = FACTORS;
		env.bytes *= (factors->left + factors->right) / factors->count / sums;
	}
	cost = offer->islands ? cost_across(&env, pricing->islands)
			      : cost_opaque(&env, &pricing->all, offer->way);
	cost.seconds *= sums;
	cost.latency_s *= sums;
	cost.codec_s *= sums;
	return cost;
}

/* A script sums its right factors after the backward pass. */
static void offer_bsp(struct pricing *pricing, struct choice_method method, enum cost_method way,
		      bool islands)
{
	struct offer offer = { .method = method, .way = way, .copies = 1, .islands = islands };
	double comm_s, late_s;

	offer.method.level = method.bits ? CHOICE_QUANTISED : CHOICE_EXACT;
	offer.method.period = 1;
	offer.cost = pricing_sums(pricing, &offer);
	comm_s = pricing->env->slowdown * offer.cost.seconds;
	late_s = pricing->env->is_command && method.factors && method.factors->right > 0
			 ? comm_s / 2
			 : 0;
	offer.exposed_s = pricing->sums_s + fmax(pricing_exposed(pricing, comm_s - late_s) + late_s,
						 offer.cost.latency_s);
	buf_addf(&offer.settings, "sync=bsp%s", islands ? " sync.allreduce=hierarchical" : "");
	buf_addf(&offer.summary, "bsp");
	if (islands)
		buf_addf(&offer.summary, ", summed within %d islands first",
			 pricing->islands->groups);
	pricing_consider(pricing, &offer);
}

static void offer_rounded(struct pricing *pricing, const struct cost_factors *factors)
{
	struct choice_method method = { .bits = PRICING_BITS, .factors = factors };

	if (pricing->islands)
		offer_bsp(pricing, method, COST_CHOSEN, true);
	offer_bsp(pricing, method, COST_OWNERS, false);
	offer_bsp(pricing, method, COST_GATHER, false);
}

/* The rank with the most progress per cost wins, as in CAT. Large factors need too much memory. */
static void offer_gradients(struct pricing *pricing)
{
	const struct choice_env *env = pricing->env;

	offer_bsp(pricing, (struct choice_method){ 0 }, COST_CHOSEN, false);
	if (pricing->islands)
		offer_bsp(pricing, (struct choice_method){ 0 }, COST_CHOSEN, true);
	if (env->most < CHOICE_QUANTISED || env->world == 1)
		return;
	offer_rounded(pricing, NULL);
	if (!pricing->timed && pricing->best[CHOICE_QUANTISED].comm_s < LONG_S)
		return;
	for (const struct cost_factors *at = env->factors; at < env->factors + CHOICE_RANKS; at++) {
		if (at->count == 0 || at->left + at->right > MOST_VALUES * at->count + FREE_VALUES)
			break;
		if (pricing->timed ||
		    choice_factor(&(struct choice_method){ .factors = at }, env) < CLOSE)
			offer_rounded(pricing, at);
	}
}

/* The planner finds the groups. */
static void offer_overlap(struct pricing *pricing)
{
	struct plan_draft draft = pricing->draft;
	SCOPED(plan_list_release) struct plan_list list = { 0 };
	double slowdown = pricing->env->slowdown;

	draft.cost = pricing_quantised(pricing);
	draft.compute_s /= slowdown;
	draft.out = &list;
	plan_add_ds_sync(&draft, true);
	for (const struct plan *plan = list.plans; plan < list.plans + list.count; plan++) {
		struct offer offer = {
			.method = { .level = CHOICE_OVERLAP,
				    .bits = PRICING_BITS,
				    .period = 1,
				    .replicas = pricing->env->world },
			.cost = { .seconds = plan->comm_s, .codec_s = plan->codec_s },
			.exposed_s = slowdown * (plan->step_s - plan->compute_s - plan->codec_s),
			.plan = plan,
		};

		buf_addf(&offer.settings, "sync=ds_sync sync.variant=overlap");
		buf_addf(&offer.summary, "overlapped ds_sync");
		pricing_consider(pricing, &offer);
	}
}

/* Periodic averages in the background: their periods, fragments and delays. */

enum {
	MOST_FRAGMENTS = 8,
	LONGEST_PERIOD = 512, /* steps */
	FEWEST_ROUNDS = 16    /* averages in a run */
};

/* Transfers and steps vary, and a wait costs more than a longer period does. */
static const double MARGIN = 0.25;
static const double SPARSE_BITS = 0.24; /* per element of the model */
static const double SELECT_S = 1.5e-9;	/* to find the largest elements, per byte of float32 */

/* Averages in the background: one of `fragments` parts of the model after another. */
struct stream {
	enum choice_level level;
	enum cost_method way;
	bool islands;
	size_t fragments;
	struct cost fragment; /* exchange of one of them */
	double within_s;      /* sum of the gradients within the islands */
};

static void price_stream(struct stream *stream, const struct pricing *pricing)
{
	struct cost_env env = pricing_quantised(pricing);
	SCOPED(partition_release) struct partition leaders = { 0 };

	if (stream->level == CHOICE_SPARSE)
		env.codec = (struct cost_codec){ .ratio = SPARSE_BITS / 32,
						 .encode_s = SELECT_S,
						 .decode_s = PRICING_SHARE * SELECT_S };
	env.codec.feedback = true;
	env.bytes /= (double)stream->fragments;
	if (!stream->islands) {
		stream->fragment = cost_opaque(&env, &pricing->all, stream->way);
		return;
	}
	leaders = partition_leaders(pricing->islands, env.world);
	stream->fragment = cost_opaque(&env, &leaders, stream->way);
	stream->fragment.seconds += cost_auto(&env, pricing->islands).seconds;
	stream->within_s = cost_auto(&pricing->draft.cost, pricing->islands).seconds;
}

/* In short periods, DiLoCo's outer momentum gains little, and sometimes stalls training. */
static const char *stream_strategy(const struct choice_method *method, bool adam)
{
	if (method->level == CHOICE_SPARSE)
		return "sparseloco";
	return method->period >= (adam ? 16 : 8) ? "diloco" : "local_sgd";
}

/* Each fragment has until the next one is sent. Returns the wait per step. */
static double offer_stream(struct pricing *pricing, const struct stream *stream, size_t period)
{
	const struct choice_env *env = pricing->env;
	double fragments = (double)stream->fragments, compute_s = pricing->draft.compute_s;
	double within_s = pricing_exposed(pricing, env->slowdown * stream->within_s);
	double margin_s = MARGIN * (stream->fragment.seconds - stream->fragment.latency_s);
	double needed = env->slowdown * (stream->fragment.seconds + margin_s) /
			fmax(compute_s + within_s, 1e-9);
	double delay = fmin(fmax(ceil(needed), 1), (double)(period / stream->fragments));
	double wait_s =
		fmax(needed - delay, 0) * (compute_s + within_s) * fragments / (double)period;
	struct offer offer = {
		.method = { .level = stream->level,
			    .bits = stream->level == CHOICE_SPARSE ? 0 : PRICING_BITS,
			    .period = period,
			    .delay = (size_t)delay,
			    .replicas = stream->islands ? pricing->islands->groups : env->world },
		.way = stream->way,
		.cost = stream->fragment,
		.exposed_s = within_s + wait_s,
		/* Islands sum gradients, and copy all weights to send or merge a fragment. */
		.copies = numbers_min(2 * stream->fragments, period) + period,
		.islands = stream->islands,
	};
	const char *strategy = stream_strategy(&offer.method, env->adam);

	offer.cost.seconds = fragments * offer.cost.seconds + (double)period * stream->within_s;
	offer.cost.latency_s *= fragments;
	offer.cost.codec_s *= fragments;
	buf_addf(&offer.settings, "sync=%s sync.period=%zu sync.fragments=%zu sync.delay=%.0f%s",
		 strategy, period, stream->fragments, delay,
		 stream->islands ? " sync.islands=planned" : "");
	buf_addf(&offer.summary, "streaming %s, period %zu, delay %.0f", strategy, period, delay);
	if (stream->islands)
		buf_addf(&offer.summary, ", between %d islands", pricing->islands->groups);
	pricing_consider(pricing, &offer);
	return wait_s;
}

/* Lengthens the period until computation hides the exchange. */
static void offer_periods(struct pricing *pricing, struct stream stream)
{
	size_t steps = pricing->env->steps, shortest = stream.level == CHOICE_SPARSE ? 4 : 1;
	size_t longest = numbers_min(steps ? steps / FEWEST_ROUNDS : SIZE_MAX, LONGEST_PERIOD);

	stream.fragments = pricing->env->bytes < LARGE_BYTES ? 1 : 4;
	if (stream.fragments > 1 && stream.islands && pricing->env->is_command)
		stream.fragments = MOST_FRAGMENTS; /* its shared gradient takes memory too */
	for (; stream.fragments <= MOST_FRAGMENTS; stream.fragments *= 2) {
		price_stream(&stream, pricing);
		for (size_t turn = 1; turn * stream.fragments <= longest; turn += (turn + 2) / 3)
			if (turn * stream.fragments >= shortest &&
			    offer_stream(pricing, &stream, turn * stream.fragments) == 0)
				break;
	}
}

static void offer_weights(struct pricing *pricing)
{
	const struct choice_env *env = pricing->env;

	if (!pricing->timed || env->world == 1 || env->most < CHOICE_OVERLAP)
		return;
	if (env->world > 2 && env->bytes < LARGE_BYTES)
		offer_overlap(pricing);
	for (int islands = 0; islands < (pricing->islands ? 2 : 1); islands++) {
		offer_periods(pricing, (struct stream){ CHOICE_STREAM, COST_GATHER, islands });
		offer_periods(pricing, (struct stream){ CHOICE_STREAM, COST_OWNERS, islands });
		offer_periods(pricing, (struct stream){ CHOICE_SPARSE, COST_GATHER, islands });
	}
}

/* Uses the rack order if the given one splits a rack. A searched order would change with the noise
 * of every measurement. */
static void order_ranks(struct pricing *pricing)
{
	struct plan_draft *draft = &pricing->draft;
	int world = pricing->env->world;

	pricing->reorders = plan_layout_is_scattered(&draft->layout);
	pricing->all = partition_flat(world, pricing->reorders ? draft->layout.rack.ranks : NULL);
	draft->cost.measured = pricing->reorders ? cost_measure(&draft->cost, &pricing->all)
						 : draft->given_network;
}

void choice_methods(struct choices *out, const struct choice_env *env, double compute_s)
{
	struct plan_list unused = { 0 };
	struct cost_env tiny;
	int divisions;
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
		.timed = !isnan(compute_s),
	};

	plan_draft_begin(&pricing.draft, &pricing.plan_env, &unused);
	divisions = pricing.draft.layout.divisions;
	order_ranks(&pricing);
	tiny = pricing.draft.cost;
	tiny.bytes = SUM_BYTES;
	pricing.sums_s = env->sums ? (double)env->sums * cost_auto(&tiny, &pricing.all).seconds : 0;
	for (int i = 0; i == 0 || i < divisions; i++) {
		pricing.islands = divisions ? &pricing.draft.layout.division[i] : NULL;
		offer_gradients(&pricing);
	}
	for (int i = 0; i == 0 || i < divisions; i++) {
		pricing.islands = divisions ? &pricing.draft.layout.division[i] : NULL;
		offer_weights(&pricing);
	}
	for (int level = 0; level < CHOICE_LEVELS; level++) {
		pricing.best[level].exact_s = pricing.best[CHOICE_EXACT].step_s;
		if (pricing.best[level].world)
			ARRAY_APPEND(out->entries, out->count, pricing.best[level]);
	}
	plan_draft_release(&pricing.draft);
	partition_release(&pricing.all);
}

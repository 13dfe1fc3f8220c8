/* Prices periodic averages in the background: their periods, fragments and delays. */
#include <math.h>

#include "lib/base/numbers.h"
#include "lib/plan/choice_pricing.h"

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
	struct cost_env env = pricing_quantised(pricing, PRICING_BITS);
	struct partition leaders;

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
	partition_release(&leaders);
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

	for (stream.fragments = 1; stream.fragments <= MOST_FRAGMENTS; stream.fragments *= 2) {
		price_stream(&stream, pricing);
		for (size_t turn = 1; turn * stream.fragments <= longest; turn += (turn + 2) / 3)
			if (turn * stream.fragments >= shortest &&
			    offer_stream(pricing, &stream, turn * stream.fragments) == 0)
				break;
	}
}

void pricing_streams(struct pricing *pricing)
{
	for (int islands = 0; islands < (pricing->islands ? 2 : 1); islands++) {
		offer_periods(pricing, (struct stream){ CHOICE_STREAM, COST_GATHER, islands });
		offer_periods(pricing, (struct stream){ CHOICE_STREAM, COST_OWNERS, islands });
		if (pricing->env->most >= CHOICE_SPARSE)
			offer_periods(pricing,
				      (struct stream){ CHOICE_SPARSE, COST_GATHER, islands });
	}
}

/* Fault injection, for experiments. */
#include "runtime/job/fault.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "runtime/device/cpu.h"
#include "runtime/device/rng.h"
#include "runtime/model/model.h"

static const char *const kinds[] = {
	"none", "sign_flip", "noise", "scale", "constant", "nan", NULL
};

#define ROW(field) offsetof(struct fault_params, field)

const struct opt fault_options[] = {
	{ "rank", OPT_COUNTS, ROW(ranks), "",
	  "rank or list of ranks that send corrupted (Byzantine) gradients", .min = 0, .max = 1e6 },
	{ "kind", OPT_CHOICE, ROW(kind), "none", "how the gradients are corrupted",
	  .choices = kinds },
	{ "size", OPT_REAL, ROW(size), "10", "magnitude of the corruption", .min = 0, .max = 1e30 },
	{ "compute", OPT_SECONDS, ROW(compute_s), "0s",
	  "minimum compute time per step; faster ranks sleep for the rest", .min = 0,
	  .max = 86400 },
	{ "straggle.probability", OPT_REAL, ROW(probability), "0",
	  "probability that a rank is a straggler in a step", .min = 0, .max = 1 },
	{ "straggle.factor", OPT_REAL, ROW(factor), "10", "slowdown factor for stragglers",
	  .min = 1, .max = 1e6 },
	{ "straggle.ranks", OPT_COUNTS, ROW(stragglers), "",
	  "ranks that can be random stragglers; empty: all", .min = 0, .max = 1e6 },
	{ "straggle.permanent", OPT_COUNTS, ROW(permanent), "",
	  "ranks that are stragglers in every step", .min = 0, .max = 1e6 },
	{ "aggregate.scale", OPT_REAL, ROW(noise_scale), "0",
	  "scale of the noise on summed gradients or averaged weights; 0: none", .min = 0,
	  .max = 1e30 },
	{ "aggregate.alpha", OPT_REAL, ROW(noise_alpha), "2",
	  "tail index of that noise; 2 is Gaussian, and lower values have heavier tails",
	  .min = 0.5, .max = 2 },
	{ 0 }
};

static bool lists(const struct opt_counts *ranks, size_t rank)
{
	for (size_t i = 0; i < ranks->count; i++)
		if (ranks->values[i] == rank)
			return true;
	return false;
}

static int check_ranks(const struct opt_counts *ranks, const char *key, size_t world,
		       struct error *err)
{
	for (size_t i = 0; i < ranks->count; i++)
		if (ranks->values[i] >= world)
			return error_set(err,
					 "%s: invalid rank %zu; it must be less than the number of "
					 "ranks (%zu)",
					 key, ranks->values[i], world);
	return 0;
}

int fault_check(const struct fault_params *params, size_t world, struct error *err)
{
	if (check_ranks(&params->ranks, "fault.rank", world, err) < 0 ||
	    check_ranks(&params->stragglers, "fault.straggle.ranks", world, err) < 0)
		return -1;
	return check_ranks(&params->permanent, "fault.straggle.permanent", world, err);
}

static void add_ranks(struct buf *out, const struct opt_counts *ranks)
{
	buf_addf(out, ranks->count == 1 ? "rank" : "ranks");
	for (size_t i = 0; i < ranks->count; i++)
		buf_addf(out, "%s %zu", i ? "," : "", ranks->values[i]);
}

static void fault_begin(struct buf *out)
{
	if (out->length)
		buf_addf(out, "; ");
}

void fault_describe(const struct fault_params *params, struct buf *out)
{
	if (params->kind != FAULT_NONE) {
		buf_addf(out, "gradients of ");
		add_ranks(out, &params->ranks);
		buf_addf(out, " are corrupted (%s)", kinds[params->kind]);
	}
	if (params->probability > 0) {
		fault_begin(out);
		buf_addf(out, "%g %% of steps", params->probability * 100);
		if (params->stragglers.count) {
			buf_addf(out, " of ");
			add_ranks(out, &params->stragglers);
		}
		buf_addf(out, " take %g times as long", params->factor);
	}
	if (params->permanent.count) {
		fault_begin(out);
		buf_addf(out, "all steps of ");
		add_ranks(out, &params->permanent);
		buf_addf(out, " take %g times as long", params->factor);
	}
	if (params->compute_s > 0) {
		fault_begin(out);
		buf_addf(out, "each step takes at least %g s to compute", params->compute_s);
	}
	if (fault_is_noisy(params)) {
		fault_begin(out);
		buf_addf(out, "aggregates receive noise with scale %g and tail index %g",
			 params->noise_scale, params->noise_alpha);
	}
}

static struct opt_counts renumber(const struct opt_counts *ranks, const bool *keeps, size_t world)
{
	struct opt_counts kept = { .values = xcalloc(ranks->count, sizeof(*kept.values)) };

	for (size_t rank = 0, number = 0; rank < world; number += keeps[rank++])
		if (keeps[rank] && lists(ranks, rank))
			kept.values[kept.count++] = number;
	return kept;
}

struct fault_params fault_select(const struct fault_params *params, const bool *keeps, size_t world)
{
	struct fault_params kept = *params;
	size_t count = 0;

	for (size_t rank = 0; rank < world; rank++)
		count += keeps[rank];
	kept.compute_s *= (double)world / (double)(count ? count : world);
	kept.ranks = renumber(&params->ranks, keeps, world);
	kept.stragglers = renumber(&params->stragglers, keeps, world);
	kept.permanent = renumber(&params->permanent, keeps, world);
	if (kept.ranks.count == 0)
		kept.kind = FAULT_NONE;
	if (params->stragglers.count && kept.stragglers.count == 0)
		kept.probability = 0;
	return kept;
}

void fault_write(const struct fault_params *params, struct settings *recipe)
{
	char text[40];

	if (!settings_find(recipe, "fault.kind"))
		return;
	setting_replace(settings_find(recipe, "fault.kind"), kinds[params->kind]);
	snprintf(text, sizeof(text), "%.9fs", params->compute_s);
	setting_replace(settings_find(recipe, "fault.compute"), text);
	if (params->probability == 0)
		setting_replace(settings_find(recipe, "fault.straggle.probability"), "0");
	recipe_replace_counts(recipe, "fault.rank", &params->ranks);
	recipe_replace_counts(recipe, "fault.straggle.ranks", &params->stragglers);
	recipe_replace_counts(recipe, "fault.straggle.permanent", &params->permanent);
}

void fault_release(struct fault_params *params)
{
	free(params->ranks.values);
	free(params->stragglers.values);
	free(params->permanent.values);
}

struct fault fault_of_rank(const struct fault_params *params, uint64_t seed, unsigned rank,
			   double share)
{
	return (struct fault){ .params = params,
			       .seed = seed,
			       .rank = rank,
			       .share = share,
			       .load = 1,
			       .wrong = params->kind != FAULT_NONE && lists(&params->ranks, rank) };
}

static bool straggles(const struct fault *fault, size_t step)
{
	const struct fault_params *params = fault->params;
	struct rng rng = rng_make(fault->seed, RNG_FAULT, fault->rank, step);

	if (lists(&params->permanent, fault->rank))
		return true;
	return (params->stragglers.count == 0 || lists(&params->stragglers, fault->rank)) &&
	       rng_uniform(&rng, 0) < params->probability;
}

double fault_lasts(const struct fault *fault, size_t step, double computed_s)
{
	double usual_s = fmax(computed_s, fault->params->compute_s * fault->load);

	return straggles(fault, step) ? usual_s * fault->params->factor : usual_s;
}

static void add_noise(const struct fault *fault, size_t step, size_t offset, float *grad,
		      size_t count)
{
	struct rng rng = rng_make(fault->seed, RNG_FAULT, fault->rank, step);
	double size = fault->params->size * fault->share;

	for (size_t i = 0; i < count; i++) /* draw number 0 decides whether the rank straggles */
		grad[i] += (float)(size * rng_normal(&rng, offset + i + 1));
}

void fault_gradient(const struct fault *fault, size_t step, size_t offset, float *grad,
		    size_t count)
{
	double size = fault->params->size;

	if (!fault->wrong)
		return;
	switch (fault->params->kind) {
	case FAULT_SIGN_FLIP: cpu_scale(grad, (float)-size, count); break;
	case FAULT_NOISE: add_noise(fault, step, offset, grad, count); break;
	case FAULT_SCALE: cpu_scale(grad, (float)size, count); break;
	case FAULT_CONSTANT:
	case FAULT_NAN:
		size = fault->params->kind == FAULT_NAN ? (double)NAN : size * fault->share;
		for (size_t i = 0; i < count; i++)
			grad[i] = (float)size;
		break;
	default: break;
	}
}

/* Returns a draw with the characteristic function exp(-|t|^alpha): Chambers, Mallows and Stuck, "A
 * method for simulating stable random variables", JASA, 1976. */
static double draw_stable(const struct rng *rng, uint64_t index, double alpha)
{
	double angle = acos(-1) * (rng_uniform(rng, 2 * index) - 0.5);
	double exponential = -log(fmax(rng_uniform(rng, 2 * index + 1), 0x1p-53));

	return sin(alpha * angle) / pow(cos(angle), 1 / alpha) *
	       pow(cos((1 - alpha) * angle) / exponential, (1 - alpha) / alpha);
}

/* Yang et al., "Revisiting analog over-the-air machine learning: the blessing and curse of
 * interference", IEEE Journal of Selected Topics in Signal Processing, 2021. */
void fault_aggregate(const struct fault *fault, size_t step, const struct model *model, float *x)
{
	const struct fault_params *params = fault->params;
	struct rng rng = rng_make(fault->seed, RNG_FAULT, UINT64_MAX, step); /* no rank's stream */
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);

	for (const struct tensor *t = tensors; t < tensors + count; t++)
		for (size_t i = t->offset; i < t->offset + t->count && t->rate == 0; i++)
			x[i] += (float)(params->noise_scale *
					draw_stable(&rng, i, params->noise_alpha));
}

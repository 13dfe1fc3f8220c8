/*
 * Levels of a norm, with one bit more whenever the ratio of the gradient's mean to its standard
 * deviation has halved: after Guo et al., "Accelerating distributed deep learning by adaptive
 * gradient quantization", ICASSP 2020. For a stochastic gradient, g = mean + noise, the ratio is
 * large initially, when few bits suffice, and decreases towards an optimum. n ranks draw n such
 * gradients in a step, so that two norms determine both (McCandlish et al., "An empirical model of
 * large-batch training", 2018): E|g|^2 = |mean|^2 + deviation^2, and of the ranks' mean |mean|^2 +
 * deviation^2 / n.
 */
#include "runtime/compress/core/compress.h"

#include <math.h>

#include "lib/config/opt.h"
#include "runtime/compress/core/width.h"

struct adaqs_params {
	struct levels levels;
	double first, factor;
};

static const struct opt options[] = {
	LEVELS_NORM_OPTION(offsetof(struct levels, norm)),
	{ "first_bits", OPT_REAL, offsetof(struct adaqs_params, first), "4",
	  "initial bits per coordinate", .min = LEVELS_WIDTH_LEAST, .max = LEVELS_WIDTH_MOST },
	{ "factor", OPT_REAL, offsetof(struct adaqs_params, factor), "0.5",
	  "add a bit when the gradient's mean-to-deviation ratio falls by this factor", .min = 0.01,
	  .max = 0.99 },
	{ 0 }
};

/* Moving mean of |mean|^2 / E|g|^2, which is noisy in single steps, and mean / deviation at the
 * last change of bits. */
enum state { LEVEL, PART, AT_CHANGE, STATE };

static const double NEW = 0.02; /* weight of a step in the moving mean */

static double adaqs_part_of(const struct compress_step *step)
{
	double n = step->ranks, own = step->norm2 * step->norm2;

	return (n * step->mean_norm2 * step->mean_norm2 / own - 1) / (n - 1);
}

static void adaqs_adapt(const void *params, const struct compress_step *step, float *state)
{
	const struct adaqs_params *adaqs = params;
	double part, ratio;

	if (state[LEVEL] == 0)
		state[LEVEL] = width_clip(adaqs->first);
	if (step->count == 0 || step->ranks < 2 || !(step->norm2 > 0))
		return;
	part = fmin(fmax(adaqs_part_of(step), 0), 0.99);
	state[PART] =
		(float)(state[AT_CHANGE] > 0 ? (1 - NEW) * (double)state[PART] + NEW * part : part);
	ratio = sqrt((double)state[PART] / (1 - (double)state[PART]));
	if (state[AT_CHANGE] == 0)
		state[AT_CHANGE] = (float)ratio;
	if (ratio >= adaqs->factor * (double)state[AT_CHANGE])
		return;
	state[LEVEL] = width_clip((double)state[LEVEL] + 1);
	state[AT_CHANGE] = (float)ratio;
}

const struct compressor compress_adaqs = {
	.entry = { .name = "adaqs",
		   .summary = "quantisation that adapts to the gradient's mean-to-deviation ratio: "
			      "2 to 8 bits",
		   .options = options,
		   .params_size = sizeof(struct adaqs_params) },
	WIDTH_COMPRESSOR,
	.adaptive = { .state_count = STATE, .adapt = adaqs_adapt },
};

/* Per-channel scaling of bytes and floats: value = x * scale + shift. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_CHANNEL_H
#define DSTRAIN_RUNTIME_DATA_CORE_CHANNEL_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"

struct dataset;
struct json;

struct channel_params {
	double scale, shift;
	bool standardise, zero_constant;
};

/* Option rows for a format whose params struct has a struct channel_params as `field`. */
/* clang-format off */
#define CHANNEL_OPTIONS(params, field) \
	{ "scale", OPT_REAL, offsetof(struct params, field.scale), "0.00392156862745098", \
	  "factor that multiplies each byte value" }, \
	{ "shift", OPT_REAL, offsetof(struct params, field.shift), "0", \
	  "offset, added after scaling" }, \
	{ "standardise", OPT_BOOL, offsetof(struct params, field.standardise), "no", \
	  "normalise each channel to mean 0 and variance 1 on the training set, instead of using scale and shift" }, \
	{ "zero_constant", OPT_BOOL, offsetof(struct params, field.zero_constant), "yes", \
	  "with standardise, encode a channel that is constant in training as 0", .was = "no" }
/* clang-format on */

/* Sets out->scale and out->shift. `train` may be `out`. */
void channels_set(const struct channel_params *params, const struct dataset *train,
		  struct dataset *out);
/* Returns an array with the statistics of each channel (statistics.h); caller frees. */
struct json *channels_summarise(const struct dataset *train, size_t least);
/* Like channels_set, for an object with each host's summary, whose "channels" are such arrays. */
void channels_agree(const struct channel_params *params, const struct json *summaries,
		    struct dataset *out);

#endif

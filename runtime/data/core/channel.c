/* Scaling of bytes and floats: value = x * scale + shift, by channel. */
#include "runtime/data/core/channel.h"

#include <math.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/statistics.h"
#include "runtime/device/kernels.h"

enum { RESIDENT = 32 << 20 }; /* bytes */

struct moments {
	double mean, variance;
	bool varies; /* exact, whereas the variance of equal floats has a rounding error */
};

/* Keeps a pass over mapped samples from holding all their pages. */
static void limit_resident(const struct dataset *dataset, size_t sample)
{
	if ((sample + 1) * dataset->stride % RESIDENT < dataset->stride)
		dataset_forget(dataset);
}

/* Sums of whole numbers are exact in any order. */
static void measure_bytes(const struct dataset *dataset, size_t channels, size_t plane,
			  struct moments *moments)
{
	double count = (double)(dataset->count * plane);
	SCOPED_FREE uint64_t *sums = xcalloc(channels, 2 * sizeof(*sums));

	for (size_t i = 0; i < dataset->count; i++) {
		const uint8_t *bytes = dataset_sample(dataset, i);

		for (size_t c = 0; c < channels; c++)
			kernels()->sum_bytes(bytes + c * plane, plane, &sums[2 * c],
					     &sums[2 * c + 1]);
		limit_resident(dataset, i);
	}
	for (size_t c = 0; c < channels; c++) {
		moments[c].mean = (double)sums[2 * c] / count;
		moments[c].variance =
			(double)sums[2 * c + 1] / count - moments[c].mean * moments[c].mean;
		moments[c].varies = moments[c].variance > 0;
	}
}

/* In two passes, as large means would cancel small deviations. */
static void measure_floats(const struct dataset *dataset, size_t channels, size_t plane,
			   struct moments *moments)
{
	double count = (double)(dataset->count * plane);

	for (size_t i = 0; i < dataset->count; i++) {
		const float *x = dataset_floats(dataset, i), *first = dataset_floats(dataset, 0);

		for (size_t c = 0; c < channels; c++)
			for (size_t k = 0; k < plane; k++) {
				moments[c].varies |= *x != first[c * plane];
				moments[c].mean += *x++ / count;
			}
		limit_resident(dataset, i);
	}
	for (size_t i = 0; i < dataset->count; i++) {
		const float *x = dataset_floats(dataset, i);

		for (size_t c = 0; c < channels; c++)
			for (size_t k = 0; k < plane; k++)
				moments[c].variance += pow(*x++ - moments[c].mean, 2) / count;
		limit_resident(dataset, i);
	}
}

/* A channel that hardly varies is only centred. */
static void standardise_channel(struct dataset *out, size_t c, struct moments of, bool floats,
				bool zero_constant)
{
	double least = floats ? 1e-12 * of.mean * of.mean : 1e-9;
	double deviation = of.variance > least ? sqrt(of.variance) : 1;

	if (zero_constant && !of.varies)
		deviation = INFINITY;
	out->scale[c] = (float)(1 / deviation);
	out->shift[c] = (float)(-of.mean / deviation);
}

static void standardise(const struct dataset *train, struct dataset *out, size_t channels,
			bool zero_constant)
{
	size_t plane = shape_count(&out->shape) / channels;
	SCOPED_FREE struct moments *moments = xcalloc(channels, sizeof(*moments));

	if (train->floats)
		measure_floats(train, channels, plane, moments);
	else
		measure_bytes(train, channels, plane, moments);
	for (size_t c = 0; c < channels; c++)
		standardise_channel(out, c, moments[c], train->floats, zero_constant);
}

void channels_set(const struct channel_params *params, const struct dataset *train,
		  struct dataset *out)
{
	size_t channels = out->shape.dim[0];

	out->scale = xcalloc(channels, sizeof(*out->scale));
	out->shift = xcalloc(channels, sizeof(*out->shift));
	if (params->standardise) {
		standardise(train, out, channels, params->zero_constant);
		return;
	}
	for (size_t c = 0; c < channels; c++) {
		out->scale[c] = (float)params->scale;
		out->shift[c] = (float)params->shift;
	}
}

struct channel_view {
	const struct dataset *dataset;
	size_t channel, plane;
};

static double channel_value(const void *arg, size_t i)
{
	const struct channel_view *view = arg;
	size_t sample = i / view->plane, at = view->channel * view->plane + i % view->plane;

	if (view->dataset->floats)
		return dataset_floats(view->dataset, sample)[at];
	return dataset_sample(view->dataset, sample)[at];
}

struct json *channels_summarise(const struct dataset *train, size_t least)
{
	size_t channels = train->shape.dim[0];
	struct channel_view view = { train, 0, shape_count(&train->shape) / channels };
	struct json *list = json_array_new();

	for (; view.channel < channels; view.channel++)
		json_add(list, NULL,
			 statistics_of(channel_value, &view, train->count * view.plane, least));
	return list;
}

void channels_agree(const struct channel_params *params, const struct json *summaries,
		    struct dataset *out)
{
	channels_set(&(struct channel_params){ .scale = params->scale, .shift = params->shift },
		     out, out);
	for (size_t c = 0; params->standardise && c < out->shape.dim[0]; c++) {
		struct statistics sum = { 0 };
		struct moments all;

		for (size_t i = 0; i < json_size(summaries); i++)
			statistics_add(&sum,
				       json_at(json_get(json_at(summaries, i), "channels"), c));
		all = (struct moments){ sum.mean, sum.squares / sum.count,
					.varies = sum.squares > 0 || sum.count == 0 };
		standardise_channel(out, c, all, out->floats, params->zero_constant);
	}
}

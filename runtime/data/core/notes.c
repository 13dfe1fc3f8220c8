/* Warnings about likely mistakes in the labels, layout and scale of samples. */
#include "runtime/data/core/notes.h"

#include <math.h>
#include <stdbool.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "runtime/data/core/data.h"

#define FACTOR 1000.0 /* ratio between columns that is worth a note */
#define FAR    20.0   /* distance from the training mean, in standard deviations */
#define NARROW 0.02   /* standard deviation, relative to that of the training data */

enum { INPUTS = 256, FEWEST = 8 }; /* samples to examine; values that justify a note */

enum { SAMPLES = 4096, VALUES = 1 << 22, COLUMNS = 1 << 20 }; /* maximum to examine */

struct column {
	double size, squares; /* sums over nonzero values */
	size_t count;	      /* number of nonzero values */
};

static void scale_add(struct column *column, double value)
{
	column->size += fabs(value);
	column->squares += value * value;
	column->count += value != 0;
}

static void add_sample(const struct dataset *data, size_t sample, struct column *columns)
{
	const float *x = data->floats ? dataset_floats(data, sample) : NULL;

	for (size_t i = 0; x && i < data->shape.dim[0]; i++)
		scale_add(&columns[i], x[i]);
	if (data->sparse.start)
		for (size_t i = data->sparse.start[sample]; i < data->sparse.start[sample + 1]; i++)
			scale_add(&columns[data->sparse.index[i]], data->sparse.value[i]);
}

/* Root mean square of nonzero values, so that a rare category has the size of a frequent one. */
static double scale_size_of(const struct column *column, size_t samples)
{
	return fmax(column->size / (double)column->count, sqrt(column->squares / (double)samples));
}

static void find_sizes(const struct dataset *data, double *least, double *most)
{
	size_t count = data->shape.dim[0];
	size_t samples = VALUES / count < SAMPLES ? VALUES / count : SAMPLES;
	SCOPED_FREE struct column *columns = xcalloc(count, sizeof(*columns));

	samples = samples < data->count ? samples : data->count;
	for (size_t i = 0; i < samples; i++)
		add_sample(data, (size_t)((double)i / (double)samples * (double)data->count),
			   columns);
	*least = INFINITY;
	*most = 0;
	for (size_t i = 0; i < count; i++) {
		if (columns[i].count == 0)
			continue;
		*least = fmin(*least, scale_size_of(&columns[i], samples));
		*most = fmax(*most, scale_size_of(&columns[i], samples));
	}
}

/* The option `standardise`, if the format has it. */
static const bool *standardise(const struct part *format)
{
	const struct opt *row = recipe_option(format->entry->options, "standardise");

	if (row && row->type == OPT_BOOL)
		return (const bool *)((const char *)format->params + row->offset);
	return NULL;
}

void scale_note(const struct dataset *train, const struct part *format, struct buf *notes)
{
	const bool *done = standardise(format);
	double least, most;

	if ((!train->floats && !train->sparse.start) || train->vocabulary || train->count == 0 ||
	    train->shape.rank != 1 || train->shape.dim[0] > COLUMNS || (done && *done))
		return;
	find_sizes(train, &least, &most);
	if (most < FACTOR * least || most == 0)
		return;
	buf_addf(notes,
		 "feature scales differ by a factor of %.0f (%.3g to %.3g), which hurts training; "
		 "%s\n",
		 most / least, least, most,
		 done && PART_AS(format, struct data_format)->standardises
			 ? "set data.standardise: yes"
			 : "rescale the features first");
}

/* Sums over the standardised values of a channel. */
struct inputs_seen {
	double sum, squares;
	size_t far;
};

static void add_inputs(const struct dataset *data, size_t sample, struct inputs_seen *channels)
{
	size_t plane = shape_count(&data->shape) / data->shape.dim[0];
	const float *x = dataset_floats(data, sample);

	for (size_t c = 0; c < data->shape.dim[0]; c++)
		for (size_t k = 0; k < plane; k++) {
			double value = (double)*x++ * data->scale[c] + data->shift[c];

			channels[c].sum += value;
			channels[c].squares += value * value;
			channels[c].far += fabs(value) > FAR;
		}
}

/* Returns how the samples differ from the training data, or NULL. Caller frees. */
static char *compare_inputs(const struct dataset *data, size_t samples)
{
	size_t count = data->shape.dim[0], values = samples * shape_count(&data->shape) / count;
	SCOPED_FREE struct inputs_seen *channels = xcalloc(count, sizeof(*channels));
	double variance = 0, n = (double)values;
	char *how = NULL;

	for (size_t i = 0; i < samples; i++) {
		add_inputs(data, i * data->count / samples, channels);
		if (data->count > samples) /* a page fault may map megabytes */
			dataset_forget(data);
	}
	for (size_t c = 0; c < count && !how; c++) {
		variance = fmax(variance, channels[c].squares / n - pow(channels[c].sum / n, 2));
		if (channels[c].far >= FEWEST && 20 * channels[c].far >= values)
			how = xasprintf(
				"%.0f%% of the values of %s %zu are more than %.0f standard "
				"deviations from the training mean",
				100 * (double)channels[c].far / n,
				data->shape.rank == 1 ? "feature" : "channel", c + 1, FAR);
	}
	if (!how && samples >= FEWEST && variance > 1e-12 && variance < NARROW * NARROW)
		how = xasprintf("the values vary at least %.0f times less than in training",
				1 / sqrt(variance));
	return how;
}

void scale_note_inputs(struct dataset *data, const char *path)
{
	size_t samples = numbers_min(INPUTS, 1 + VALUES / shape_count(&data->shape));
	SCOPED_FREE char *how = NULL;

	if (!data->floats || !data->scale || data->count == 0)
		return;
	how = compare_inputs(data, numbers_min(samples, data->count));
	if (how)
		dataset_note(data,
			     "'%s': %s; check that the file has the same units as the training "
			     "data, such as 0 to 1 or 0 to 255",
			     path, how);
}

/* Labels 1 to 4 are probably not meant as five classes. */
static void note_labels(const struct dataset *train, struct buf *out)
{
	if (train->classes == 0 || !train->targets)
		return;
	for (size_t i = 0; i < train->count * train->labels; i++)
		if (train->targets[i] < 1)
			return;
	buf_addf(out,
		 "no training sample has label 0; labels start at 0, so the model gets %zu "
		 "classes\n",
		 train->classes);
}

/* Convolutions would take the rows of such images for channels. */
static void note_layout(const struct dataset *train, struct buf *out)
{
	const size_t *dim = train->shape.dim;

	if (train->shape.rank == 3 && dim[0] >= 8 && dim[1] >= 8 &&
	    (dim[2] == 1 || dim[2] == 3 || dim[2] == 4))
		buf_addf(out,
			 "samples of shape %zu x %zu x %zu look like channels-last images, but "
			 "are read as channels first; for NumPy arrays, set data.channels: last\n",
			 dim[0], dim[1], dim[2]);
}

void notes_add(struct buf *out, const struct dataset *train, const struct dataset *test,
	       const struct part *format)
{
	buf_addf(out, "%s%s", train->notes ? train->notes : "", test->notes ? test->notes : "");
	note_labels(train, out);
	note_layout(train, out);
	scale_note(train, format, out);
}

/* Detects columns of very different magnitude. */
#include "runtime/data/core/scale.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "runtime/data/core/data.h"

#define FACTOR 1000.0 /* ratio between columns that is worth a note */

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
	struct column *columns = xcalloc(count, sizeof(*columns));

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
	free(columns);
}

/* The option `standardise`, if the format has it. */
static const bool *standardise(const struct part *format)
{
	for (const struct opt *row = format->entry->options; row && row->key; row++)
		if (strcmp(row->key, "standardise") == 0 && row->type == OPT_BOOL)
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

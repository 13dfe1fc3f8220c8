/* Datasets in memory. */
#include "runtime/data/core/data.h"

#include <assert.h>
#include <math.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/bytes.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/chat_record.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/text/tokenizer.h"
#include "runtime/device/kernels.h"

const char *const data_tasks[] = { "classify", "regress", NULL };

struct stored_schema *stored_of(const struct part *format)
{
	const struct data_format *chosen = PART_AS(format, struct data_format);

	if (!chosen || chosen->stored_offset == 0)
		return NULL;
	return (struct stored_schema *)(void *)((char *)format->params + chosen->stored_offset);
}

void data_use_store(const struct part *format, const char *directory)
{
	const struct data_format *chosen = PART_AS(format, struct data_format);

	if (chosen && chosen->use_store)
		chosen->use_store(format->params, directory);
}

static double file_bytes(const struct dataset *dataset)
{
	double bytes = 0;

	for (size_t i = 0; i < dataset->file_count; i++)
		bytes += (double)dataset->files[i].length;
	return bytes;
}

double dataset_bytes(const struct dataset *dataset)
{
	double count = (double)dataset->count;
	double targets = dataset->token_width ? 0 : count * (double)dataset->labels * sizeof(float);

	if (dataset->masked)
		return file_bytes(dataset);
	if (dataset->sparse.start)
		return targets + (double)dataset->sparse.start[dataset->count] *
					 (sizeof(uint32_t) + sizeof(float));
	if (dataset->stride)
		return targets + count * (double)dataset->stride;
	return targets + count * (double)shape_count(&dataset->shape) * sizeof(float);
}

double dataset_loss_scale(const struct dataset *dataset)
{
	return dataset->target_scale > 0 ? dataset->target_scale * dataset->target_scale : 1;
}

/* MSE on `test` of always predicting the mean label of `source`, in stored units. */
static double constant_loss(const struct dataset *source, const struct dataset *test)
{
	double sum = 0, squares = 0;

	if (!source->targets || !test->targets || test->count == 0)
		return NAN;
	for (size_t i = 0; i < source->count; i++)
		sum += source->targets[i];
	for (size_t i = 0; i < test->count; i++)
		squares += pow(test->targets[i] - sum / (double)source->count, 2);
	return squares / (double)test->count;
}

double dataset_mean_loss(const struct dataset *train, const struct dataset *test)
{
	return train->classes ? NAN : constant_loss(train, test) * dataset_loss_scale(train);
}

double dataset_label_variance(const struct dataset *train, const struct dataset *test)
{
	if (train->classes || test->count < 2)
		return NAN;
	return constant_loss(test, test) * dataset_loss_scale(train);
}

void dataset_note(struct dataset *dataset, const char *format, ...)
{
	SCOPED_FREE char *earlier = dataset->notes, *line = NULL;
	va_list args;

	va_start(args, format);
	line = xvasprintf(format, args);
	va_end(args);
	dataset->notes = xasprintf("%s%s\n", earlier ? earlier : "", line);
}

void dataset_release(struct dataset *dataset)
{
	if (!dataset->file_count)
		free(dataset->floats);
	if (!dataset->image) {
		free(dataset->sparse.start);
		free(dataset->sparse.index);
		free(dataset->sparse.value);
		free(dataset->targets);
		free(dataset->rows);
	}
	for (size_t i = 0; i < dataset->file_count; i++)
		mapped_release(&dataset->files[i]);
	if (dataset->words)
		texts_free(dataset->words, dataset->vocabulary);
	tokenizer_free(dataset->tokenizer);
	free(dataset->files);
	free(dataset->pieces);
	free(dataset->scale);
	free(dataset->shift);
	free(dataset->notes);
	json_free(dataset->schema);
	*dataset = (struct dataset){ 0 };
}

void dataset_add_file(struct dataset *dataset, const struct mapped *file, const uint8_t *start,
		      size_t first)
{
	ARRAY_APPEND(dataset->files, dataset->file_count, *file);
	ARRAY_APPEND(dataset->pieces, dataset->piece_count, (struct piece){ start, first });
}

void dataset_forget(const struct dataset *dataset)
{
	for (size_t i = 0; i < dataset->file_count; i++)
		mapped_forget(&dataset->files[i]);
}

const uint8_t *dataset_sample(const struct dataset *dataset, size_t sample)
{
	size_t low = 0, high = dataset->piece_count;

	assert(sample < dataset->count);
	if (dataset->rows)
		sample = dataset->rows[sample];
	while (high - low > 1) {
		size_t middle = (low + high) / 2;

		if (dataset->pieces[middle].first <= sample)
			low = middle;
		else
			high = middle;
	}
	return dataset->pieces[low].start + (sample - dataset->pieces[low].first) * dataset->stride;
}

const float *dataset_floats(const struct dataset *dataset, size_t sample)
{
	size_t row = dataset->rows ? dataset->rows[sample] : sample;

	if (dataset->stride) /* in files */
		return (const float *)(const void *)dataset_sample(dataset, sample);
	return dataset->floats + row * shape_count(&dataset->shape);
}

static void gather_bytes(const struct dataset *dataset, size_t sample, size_t features, float *x)
{
	const uint8_t *bytes = dataset_sample(dataset, sample);
	size_t channels = dataset->shape.dim[0], plane = features / channels;

	if (plane == 1) {
		for (size_t c = 0; c < channels; c++)
			x[c] = bytes[c] * dataset->scale[c] + dataset->shift[c];
		return;
	}
	for (size_t c = 0; c < channels; c++, bytes += plane, x += plane)
		kernels()->scale_bytes(x, bytes, plane, dataset->scale[c], dataset->shift[c]);
}

static void gather_floats(const struct dataset *dataset, size_t sample, size_t features, float *x)
{
	size_t channels = dataset->shape.dim[0], plane = features / channels;

	memcpy(x, dataset_floats(dataset, sample), features * sizeof(*x));
	if (!dataset->scale)
		return;
	for (size_t c = 0; c < channels; c++)
		for (size_t i = 0; i < plane; i++, x++)
			*x = *x * dataset->scale[c] + dataset->shift[c];
}

static struct sparse_row sparse_row(const struct sparse_rows *rows, size_t sample)
{
	size_t start = rows->start[sample];

	return (struct sparse_row){ .index = rows->index + start,
				    .value = rows->value + start,
				    .count = rows->start[sample + 1] - start };
}

static float token(const uint8_t *at, size_t width)
{
	return (float)(uint32_t)bytes_integer(at, width, false);
}

/* The target of each token is the next one, so all but the first and last token are input and
 * target. */
static void gather_tokens(const struct dataset *dataset, size_t sample, float *x, float *targets)
{
	const uint8_t *at = dataset_sample(dataset, sample);
	size_t length = dataset->labels, width = dataset->token_width;

	if (dataset->masked) {
		struct chat_record record = chat_record_at(at);

		chat_record_gather(&record, length, x, targets);
		return;
	}
	for (size_t i = 0; i < length; i++)
		x[i] = token(at + i * width, width);
	for (size_t i = 1; i < length; i++)
		targets[i - 1] = x[i];
	targets[length - 1] = token(at + length * width, width);
}

void dataset_gather(const struct dataset *dataset, const uint32_t *index, struct batch *batch)
{
	size_t features = shape_count(&dataset->shape), labels = dataset->labels;

	for (size_t i = 0; i < batch->count; i++) {
		size_t sample = index[i];
		float *x = batch->x ? batch->x + i * features : NULL;
		float *targets = batch->targets + i * labels;

		assert(sample < dataset->count);
		if (dataset->sparse.start)
			batch->rows[i] = sparse_row(&dataset->sparse, sample);
		else if (dataset->token_width)
			gather_tokens(dataset, sample, x, targets);
		else if (dataset->floats)
			gather_floats(dataset, sample, features, x);
		else
			gather_bytes(dataset, sample, features, x);
		if (dataset->targets)
			memcpy(targets, dataset->targets + sample * labels,
			       labels * sizeof(*targets));
	}
}

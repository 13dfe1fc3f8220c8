/* NumPy arrays as the samples of a dataset: bytes or float32, in C order. */
#include "runtime/data/core/npy_samples.h"

#include <float.h>
#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/system/cache_file.h"
#include "lib/system/file.h"
#include "lib/system/spool.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/npy_file.h"

enum {
	BLOCK = 256
		<< 10, /* bytes that are converted at a time, so that they stay in the CPU cache */
	LARGE_BLOCK = 16 << 20, /* the same for large samples, of which a block needs several */
	RESIDENT = 16 << 20,	/* bytes that a pass reads before it drops their pages */
	PROBES = 256,		/* places at which a run of values is examined */
	PROBE = 1024,
	EXAMINED = 1 << 16, /* features whose rounding is examined */
	ENOUGH = 16,	    /* values that show the spread of a feature */
};

/* Deviations, relative to the size of the values. Below the first, rounding to float32 changes
 * values by about 1 % of their deviation or more. Below the second, they count as constant. */
#define NARROW_SPREAD 4e-6
#define NO_SPREAD     1e-14

static bool holds_bytes(const struct npy_file *x)
{
	return x->kind == 'u' && x->width == 1;
}

static size_t features_of(const struct npy_file *x)
{
	return x->count / x->dim[0];
}

static size_t sample_bytes(const struct npy_file *x)
{
	return features_of(x) * (holds_bytes(x) ? 1 : sizeof(float));
}

struct shape npy_samples_shape(const size_t *dim, size_t rank)
{
	struct shape shape = { 0 };

	if (rank == 3 || rank == 1)
		shape.dim[shape.rank++] = 1;
	for (size_t i = 1; i < rank; i++)
		shape.dim[shape.rank++] = dim[i];
	return shape;
}

void npy_samples_move_channels(struct npy_file *x)
{
	size_t dim = x->dim[x->rank - 1], stride = x->stride[x->rank - 1];

	if (x->rank < 4)
		return;
	for (size_t i = x->rank - 1; i > 1; i--) {
		x->dim[i] = x->dim[i - 1];
		x->stride[i] = x->stride[i - 1];
	}
	x->dim[1] = dim;
	x->stride[1] = stride;
}

static bool is_mappable(const struct npy_file *x)
{
	for (size_t i = x->rank, stride = 1; i-- > 0; stride *= x->dim[i])
		if (x->dim[i] > 1 && x->stride[i] != stride)
			return false;
	return holds_bytes(x) || (x->kind == 'f' && x->width == sizeof(float) && !x->big_endian &&
				  (uintptr_t)x->elements % sizeof(float) == 0);
}

static float narrow(double value)
{
	return fabs(value) > FLT_MAX ? INFINITY : (float)value;
}

/* Converts one feature of `count` samples, from the element at index `at` on. */
static void convert_feature(const struct npy_file *x, size_t at, size_t count, void *out)
{
	size_t features = features_of(x), step = x->stride[0];
	uint8_t *bytes = out;
	float *floats = out;
	double value;

	if (holds_bytes(x)) {
		for (size_t i = 0; i < count; i++)
			bytes[i * features] = x->elements[at + i * step];
	} else if (x->kind == 'f' && x->width == sizeof(value) && !x->big_endian) {
		for (size_t i = 0; i < count; i++) {
			memcpy(&value, x->elements + (at + i * step) * sizeof(value),
			       sizeof(value));
			floats[i * features] = narrow(value);
		}
	} else {
		for (size_t i = 0; i < count; i++)
			floats[i * features] = narrow(npy_file_element(x, at + i * step));
	}
}

static void convert_block(const struct npy_file *x, size_t first, size_t count, char *out)
{
	size_t index[NPY_MOST_RANK] = { 0 }, at = first * x->stride[0];
	size_t features = features_of(x), width = sample_bytes(x) / features;

	for (size_t k = 0; k < features; k++) {
		convert_feature(x, at, count, out + k * width);
		for (size_t axis = x->rank - 1; axis > 0; axis--) {
			at += x->stride[axis];
			if (++index[axis] < x->dim[axis])
				break;
			at -= x->dim[axis] * x->stride[axis];
			index[axis] = 0;
		}
	}
}

static int write_samples(void *arg, struct cache_writer *writer, struct error *err)
{
	const struct npy_file *x = arg;
	size_t bytes = sample_bytes(x), samples = x->dim[0], unforgotten = 0;
	size_t most =
		1 + (16 * bytes < BLOCK ? BLOCK / bytes : numbers_min(15, LARGE_BLOCK / bytes));
	SCOPED_FREE char *block = xcalloc(numbers_min(most, samples), bytes);
	uint64_t source;

	if (file_size(&source, x->path, err) < 0)
		return -1;
	for (size_t first = 0; first < samples; first += most) {
		size_t count = numbers_min(most, samples - first);
		double done = (double)first / (double)samples * (double)source;

		convert_block(x, first, count, block);
		if (spool_append(cache_output(writer), block, count * bytes, err) < 0 ||
		    cache_progress(writer, (uint64_t)done, err) < 0)
			return -1;
		unforgotten += count * features_of(x) * x->width;
		if (unforgotten >= RESIDENT) {
			mapped_forget(&x->file);
			unforgotten = 0;
		}
	}
	return 0;
}

static int convert(struct npy_file *x, struct mapped *out, struct error *err)
{
	struct cache_request request = { .sources = &x->path,
					 .source_count = 1,
					 .estimate = x->dim[0] * sample_bytes(x),
					 .write = write_samples,
					 .arg = x };
	struct cache_file *cached;
	SCOPED_BUF struct buf key = { 0 };

	buf_addf(&key, "npy samples");
	for (size_t i = 0; i < x->rank; i++)
		buf_addf(&key, " %zu/%zu", x->dim[i], x->stride[i]);
	buf_addf(&key, " of %s", x->array ? x->array : "");
	request.key = key.data;
	request.keep = request.estimate >= CACHE_SMALL_BYTES;
	if (cache_file_open(&cached, &request, err) < 0)
		return -1;
	*out = mapped_cached(cached);
	return 0;
}

static int refuse_value(const struct npy_file *x, size_t sample, size_t feature, double value,
			struct error *err)
{
	error_set(err, "feature %zu is %s", feature + 1,
		  isnan(value) ? "NaN" : "infinite or too large for float32");
	return npy_file_blame(x, sample, err);
}

static int check_floats(const struct npy_file *x, const struct mapped *file, const float *floats,
			struct error *err)
{
	for (size_t i = 0; i < x->count; i++) {
		if (!isfinite(floats[i]))
			return refuse_value(x, i / features_of(x), i % features_of(x), floats[i],
					    err);
		if ((i + 1) % (RESIDENT / sizeof(float)) == 0)
			mapped_forget(file);
	}
	return 0;
}

/* Returns the feature of the element at index `at`, in the order of storage. */
static size_t feature_at(const struct npy_file *x, size_t at)
{
	size_t feature = 0;

	for (size_t axis = 1; axis < x->rank; axis++)
		feature = feature * x->dim[axis] + at / x->stride[axis] % x->dim[axis];
	return feature;
}

static size_t probe_step(const struct npy_file *x)
{
	return x->present / PROBES > PROBE ? x->present / PROBES : PROBE;
}

static int check_element(const struct npy_file *x, size_t at, struct error *err)
{
	float value = narrow(npy_file_element(x, at));

	if (isfinite(value))
		return 0;
	return refuse_value(x, at / x->stride[0] % x->dim[0], feature_at(x, at), value, err);
}

struct spread {
	double first, sum, squares; /* the sums are of differences from the first value */
	size_t count;
	bool rounded;
};

static void spread_add(struct spread *spread, double value)
{
	if (spread->count++ == 0)
		spread->first = value;
	spread->sum += value - spread->first;
	spread->squares += pow(value - spread->first, 2);
	spread->rounded = spread->rounded || narrow(value) != value;
}

static bool spread_is_lost(const struct spread *spread, size_t samples)
{
	double count = (double)spread->count, size = fabs(spread->first), deviation;

	if (!spread->rounded || spread->count < numbers_min(ENOUGH, samples))
		return false;
	deviation = sqrt(fmax(0, spread->squares / count - pow(spread->sum / count, 2)));
	return deviation > NO_SPREAD * size && deviation < NARROW_SPREAD * size;
}

size_t npy_samples_rounded(const struct npy_file *x, size_t *first)
{
	size_t features = numbers_min(features_of(x), EXAMINED), step = probe_step(x), lost = 0;
	SCOPED_FREE struct spread *spreads = NULL;

	if (npy_file_has_text(x) || x->width < 4 || (x->kind == 'f' && x->width == 4))
		return 0;
	spreads = xcalloc(features, sizeof(*spreads));
	for (size_t start = 0; start < x->present; start += step) {
		for (size_t at = start; at < start + PROBE && at < x->present; at++) {
			size_t feature = feature_at(x, at);

			if (feature < features)
				spread_add(&spreads[feature], npy_file_element(x, at));
		}
		if (step > PROBE)
			mapped_forget(&x->file);
	}
	for (size_t i = 0; i < features; i++)
		if (spread_is_lost(&spreads[i], x->dim[0]) && lost++ == 0)
			*first = i;
	return lost;
}

static int take_shape(struct dataset *out, const struct npy_file *x, struct error *err)
{
	struct shape shape = npy_samples_shape(x->dim, x->rank);

	if (npy_file_has_text(x))
		return npy_file_error(
			err, x, "has text, but samples must be numbers; for text, save a CSV file");
	if (out->count + x->dim[0] > UINT32_MAX)
		return npy_file_error(err, x, "has more than %u samples%s", UINT32_MAX,
				      out->count ? " together with the previous files" : "");
	if (out->count &&
	    (memcmp(&shape, &out->shape, sizeof(shape)) != 0 || sample_bytes(x) != out->stride)) {
		error_file(err, x->path,
			   "has a different sample shape or dtype than the previous file");
		return error_set_kind(err, ERROR_SHAPE);
	}
	out->shape = shape;
	out->stride = sample_bytes(x);
	return 0;
}

int npy_samples_count(struct dataset *out, const struct npy_file *x, struct error *err)
{
	size_t step = probe_step(x);

	if (take_shape(out, x, err) < 0)
		return -1;
	for (size_t start = 0; x->kind == 'f' && start < x->present; start += step) {
		for (size_t at = start; at < start + PROBE && at < x->present; at++)
			if (check_element(x, at, err) < 0)
				return -1;
		if (step > PROBE) /* a page fault may map megabytes */
			mapped_forget(&x->file);
	}
	out->count += x->dim[0];
	return 0;
}

int npy_samples_add(struct dataset *out, struct npy_file *x, struct error *err)
{
	struct mapped file = x->file;
	const uint8_t *start = x->elements;

	if (take_shape(out, x, err) < 0)
		return -1;
	if (is_mappable(x))
		x->file = (struct mapped){ 0 };
	else if (convert(x, &file, err) == 0)
		start = file.bytes;
	else
		return -1;
	dataset_add_file(out, &file, start, out->count);
	out->count += x->dim[0];
	if (holds_bytes(x))
		return 0;
	if (!out->floats)
		out->floats = (float *)(uintptr_t)start;
	return check_floats(x, &file, (const float *)(const void *)start, err);
}

/* Sparse payloads with 2-bit values. The magnitudes are those of a two-level Lloyd quantiser. */
#include "runtime/compress/core/sparse_coarse.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/indices.h"
#include "runtime/compress/core/compress.h"

enum { LARGE = 1, NEGATIVE = 2, PER_BYTE = 4, LEVELS = 2 * sizeof(float), ITERATIONS = 4 };

static size_t values_length(size_t chosen)
{
	return LEVELS + (chosen + PER_BYTE - 1) / PER_BYTE;
}

size_t sparse_coarse_bound(size_t chosen, size_t count)
{
	return values_length(chosen) + indices_bound(chosen, count);
}

/* Sets each level to the mean of the magnitudes on its side of the threshold. */
static void fit_levels(const struct compress_pairs *pairs, double threshold, float *levels)
{
	double sums[2] = { 0 }, counts[2] = { 0 };

	for (size_t k = 0; k < pairs->count; k++) {
		double size = fabs((double)pairs->values[k]);

		sums[size > threshold] += size;
		counts[size > threshold]++;
	}
	for (int i = 0; i < 2; i++) {
		int side = counts[i] > 0 ? i : !i;

		levels[i] = (float)(sums[side] / counts[side]);
	}
}

static float value_of(unsigned code, const float *levels)
{
	return code & NEGATIVE ? -levels[code & LARGE] : levels[code & LARGE];
}

size_t sparse_coarse_pack(struct compress_pairs *pairs, size_t count, unsigned char *out)
{
	size_t length = values_length(pairs->count);
	struct index_writer writer = indices_write(out + length, pairs->count, count);
	double threshold = INFINITY;
	float levels[2];

	fit_levels(pairs, threshold, levels);
	for (int i = 0; i < ITERATIONS; i++) {
		threshold = ((double)levels[0] + (double)levels[1]) / 2;
		fit_levels(pairs, threshold, levels);
	}
	memset(out, 0, length);
	memcpy(out, levels, LEVELS);
	for (size_t k = 0; k < pairs->count; k++) {
		double value = (double)pairs->values[k];
		unsigned code = (fabs(value) > threshold ? LARGE : 0) | (value < 0 ? NEGATIVE : 0);

		out[LEVELS + k / PER_BYTE] |= (unsigned char)(code << 2 * (k % PER_BYTE));
		pairs->values[k] = value_of(code, levels);
		indices_put(&writer, pairs->indices[k]);
	}
	return (size_t)(indices_end(&writer) - out);
}

static int refuse_coarse(size_t length, const char *why, struct error *err)
{
	return error_set(err, "invalid compressed payload of %zu bytes: %s", length, why);
}

int sparse_coarse_unpack(const unsigned char *bytes, size_t length, size_t chosen, size_t first,
			 size_t count, struct compress_pairs *pairs, struct error *err)
{
	size_t values = values_length(chosen), index;
	struct index_reader reader;
	float levels[2];

	if (length < values)
		return refuse_coarse(length, "truncated values", err);
	memcpy(levels, bytes, LEVELS);
	if (!isfinite(levels[0]) || !isfinite(levels[1]))
		return refuse_coarse(length, "a magnitude is not finite", err);
	reader = indices_read(bytes + values, length - values, chosen, count);
	for (size_t k = 0; k < chosen; k++) {
		if (!indices_next(&reader, &index))
			return refuse_coarse(length, "corrupt indices", err);
		pairs->indices[k] = (uint32_t)(first + index);
		pairs->values[k] =
			value_of(bytes[LEVELS + k / PER_BYTE] >> 2 * (k % PER_BYTE), levels);
	}
	pairs->count = chosen;
	return indices_ended(&reader) ? 0 : refuse_coarse(length, "extra data", err);
}

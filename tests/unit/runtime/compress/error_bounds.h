/* For each compression scheme with its default options, an upper bound on the Euclidean norm of
 * decoded - x. */
#ifndef DSTRAIN_TESTS_UNIT_RUNTIME_COMPRESS_ERROR_BOUNDS_H
#define DSTRAIN_TESTS_UNIT_RUNTIME_COMPRESS_ERROR_BOUNDS_H

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/compress.h"
#include "runtime/compress/core/levels.h"
#include "runtime/compress/core/select.h"
#include "runtime/device/kernels.h"
#include "tests/support/unit.h"

static const void *option_of(const struct part *part, const char *key)
{
	const struct opt *row = part->entry->options;

	while (strcmp(row->key, key) != 0)
		row++;
	return (const char *)part->params + row->offset;
}

static size_t chosen_of(const struct part *part, size_t count)
{
	return PART_AS(part, struct compressor)->sparse->chosen(part->params, count);
}

static double none_error(const struct part *part, const struct compress_input *input)
{
	(void)part;
	(void)input;
	return 0;
}

/* Half a unit in the last place: of ten bits, or of the smallest subnormals. */
static double fp16_error(const struct part *part, const struct compress_input *input)
{
	double sum = 0;

	(void)part;
	for (size_t i = 0; i < input->count; i++) {
		double size = fabs((double)input->x[i]);
		double most = fmax(size * 0x1p-11, 0x1p-25);

		sum += size < 65520 ? most * most : INFINITY;
	}
	return sqrt(sum);
}

/* Half a unit in the last place: of eight bits, or of the subnormals. */
static double bf16_error(const struct part *part, const struct compress_input *input)
{
	double sum = 0;

	(void)part;
	for (size_t i = 0; i < input->count; i++) {
		double size = fabs((double)input->x[i]);
		double most = fmax(size * 0x1p-8, 0x1p-134);

		sum += size < 0x1.ffp127 ? most * most : INFINITY;
	}
	return sqrt(sum);
}

/* Half a step, and the rounding of floats. A block with tiny steps is sent as its minimum. */
static double int8_error(const struct part *part, const struct compress_input *input)
{
	size_t block = *(const size_t *)option_of(part, "block");
	double sum = 0;

	for (size_t at = 0; at < input->count; at += block) {
		size_t count = numbers_min(input->count - at, block);
		float low, high;
		double step, most;

		kernels()->range(input->x + at, count, &low, &high);
		step = 2 * ((high / 2 - low / 2) / 255);
		if (step < 0x1p-120)
			step = 0;
		most = step / 2 + 0x1p-21 * (fabs((double)low) + 255 * step);
		most += step > 0 ? 0 : 255 * 0x1p-120;
		sum += (double)count * most * most;
	}
	return sqrt(sum);
}

/* A value moves by at most its magnitude, or by the lowest of the 127 powers. */
static double natural_error(const struct part *part, const struct compress_input *input)
{
	double exponent = logb((double)codes_largest(input->x, input->count));
	double lowest = exp2(fmax(fmin(exponent + 1, 127), 0) - 126), sum = 0;

	(void)part;
	for (size_t i = 0; i < input->count; i++) {
		double size = fabs((double)input->x[i]), most = fmax(size, lowest);

		sum += size > 0 ? most * most : 0;
	}
	return sqrt(sum);
}

/* Includes rounding errors of a few units in the last place. */
static double levels_error(float norm, unsigned levels)
{
	return (double)norm / levels + 0x1p-21 * (double)norm;
}

static double qsgd_error(const struct part *part, const struct compress_input *input)
{
	size_t bits = *(const size_t *)option_of(part, "bits");

	return sqrt((double)input->count) *
	       levels_error(codes_largest(input->x, input->count), levels_of((unsigned)bits));
}

/* Without a state, the adaptive schemes use their largest width. */
static double width_error(const struct part *part, const struct compress_input *input)
{
	(void)part;
	return sqrt((double)input->count) *
	       levels_error(codes_largest(input->x, input->count), levels_of(LEVELS_WIDTH_MOST));
}

static double terngrad_error(const struct part *part, const struct compress_input *input)
{
	double norm, most, sum = 0;

	if (input->count == 0)
		return 0;
	norm = (double)codes_clipped(input->x, input->count,
				     *(const double *)option_of(part, "clip"));
	most = levels_error((float)norm, 1);
	for (size_t i = 0; i < input->count; i++) {
		double off = most + fmax(fabs((double)input->x[i]) - norm, 0);

		sum += off * off;
	}
	return sqrt(sum);
}

/* The mean magnitude of the elements with the sign of `of`, or of all unless `apart`. */
static double mean_magnitude(const float *x, size_t count, bool apart, float of)
{
	double sum = 0, members = 0;

	for (size_t i = 0; i < count; i++) {
		if (apart && (x[i] < 0) != (of < 0))
			continue;
		sum += fabs((double)x[i]);
		members++;
	}
	return (float)(sum / members);
}

static double signs_error(const struct part *part, const struct compress_input *input)
{
	size_t block = *(const size_t *)option_of(part, "block");
	bool apart = strcmp(part->entry->name, "onebit") == 0;
	double sum = 0;

	for (size_t i = 0; i < input->count; i++) {
		size_t at = i - i % block, count = numbers_min(input->count - at, block);
		double size = mean_magnitude(input->x + at, count, apart, input->x[i]);

		sum += pow(fabs(fabs((double)input->x[i]) - size) + 0x1p-23 * size, 2);
	}
	return sqrt(sum);
}

/* A vote is 1 or -1, and may have the wrong sign. */
static double votes_error(const struct part *part, const struct compress_input *input)
{
	double sum = 0;

	(void)part;
	for (size_t i = 0; i < input->count; i++)
		sum += pow(fabs((double)input->x[i]) + 1, 2);
	return sqrt(sum);
}

static double sparse_error(const float *x, size_t count, struct select_threshold selection)
{
	size_t next = select_next(&selection, x, count, 0);
	double sum = 0;

	for (size_t i = 0; i < count; i++) {
		if (i == next)
			next = select_next(&selection, x, count, i + 1);
		else
			sum += (double)x[i] * x[i];
	}
	return sqrt(sum);
}

static double topk_error(const struct part *part, const struct compress_input *input)
{
	return sparse_error(input->x, input->count,
			    select_largest(input->x, input->count, chosen_of(part, input->count)));
}

static double threshold_error(const struct part *part, const struct compress_input *input)
{
	(void)part;
	return sparse_error(input->x, input->count,
			    (struct select_threshold){ select_size(0.001f), UINT32_MAX });
}

/* One element of each interval is sent. */
static double randk_error(const struct part *part, const struct compress_input *input)
{
	struct rng rng = { .seed = rng_u64(&input->rng, input->first), .stream = RNG_COMPRESS };
	size_t chosen = chosen_of(part, input->count);
	double sum = 0;

	for (size_t k = 0; k < chosen; k++) {
		size_t start = k * input->count / chosen, end = (k + 1) * input->count / chosen;
		size_t sent = start + rng_below(&rng, k, end - start);

		for (size_t i = start; i < end; i++)
			sum += i == sent ? 0 : (double)input->x[i] * input->x[i];
	}
	return sqrt(sum);
}

/* The selection covers at least the largest coordinate; with signs, whose gain is the squared sum
 * over the number, a part of it. */
static double cat_error(const struct part *part, const struct compress_input *input)
{
	double squares = kernels()->sum_squares(input->x, input->count);
	double largest = (double)codes_largest(input->x, input->count);
	double gain = largest * largest / (double)(input->count + 1);

	(void)part;
	return sqrt(fmax(squares - gain, 0));
}

static double error_bound(const struct part *part, const struct compress_input *input)
{
	static const struct {
		const char *scheme;
		double (*bound)(const struct part *part, const struct compress_input *input);
	} bounds[] = {
		{ "none", none_error },
		{ "fp16", fp16_error },
		{ "bf16", bf16_error },
		{ "int8", int8_error },
		{ "natural", natural_error },
		{ "qsgd", qsgd_error },
		{ "terngrad", terngrad_error },
		{ "topk", topk_error },
		{ "randk", randk_error },
		{ "threshold", threshold_error },
		{ "cat", cat_error },
		{ "auto", none_error },
		{ "dgc", topk_error },
		{ "sign", signs_error },
		{ "onebit", signs_error },
		{ "signum", votes_error },
		{ "sto_sign", votes_error },
		{ "dp_sign", votes_error },
		{ "dq_sgd", width_error },
		{ "adaqs", width_error },
		{ "adaptive_rms", width_error },
		{ "fedtoe", width_error },
	};

	for (size_t i = 0; i < ARRAY_SIZE(bounds); i++)
		if (strcmp(bounds[i].scheme, part->entry->name) == 0)
			return bounds[i].bound(part, input);
	fail_msg("add an error bound for '%s'", part->entry->name);
	return NAN;
}

#endif

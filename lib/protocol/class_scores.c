/* Per-class prediction counts and their metrics: precision, recall, F1 and ROC AUC. */
#include "lib/protocol/class_scores.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/base/utf8.h"
#include "lib/base/wire.h"

/* Margins this close are tied: rounding makes equal samples differ by their position in a batch. */
#define TIE 1e-6

enum {
	ARRAYS = 3,	    /* actual, predicted, correct */
	MATRIX_MOST = 2000, /* classes of a confusion matrix: 32 MB */
	PRINTED_MOST = 100,
	MARGINS_MOST = 1 << 20, /* in one message: 9 MB */
};

void class_scores_new(struct class_scores *out, size_t classes, bool confusion)
{
	*out = (struct class_scores){ 0 };
	if (classes == 0 || classes > CLASS_SCORES_MOST)
		return;
	out->classes = classes;
	out->actual = xcalloc(ARRAYS * classes, sizeof(*out->actual));
	out->predicted = out->actual + classes;
	out->correct = out->predicted + classes;
	if (confusion && classes <= MATRIX_MOST)
		out->confusion = xcalloc(classes * classes, sizeof(*out->confusion));
}

void class_scores_note(struct class_scores *scores, size_t actual, size_t predicted)
{
	assert(actual < scores->classes && predicted < scores->classes);
	scores->actual[actual]++;
	scores->predicted[predicted]++;
	scores->correct[actual] += actual == predicted;
	if (scores->confusion)
		scores->confusion[actual * scores->classes + predicted]++;
}

void class_scores_note_margin(struct class_scores *scores, struct class_margin margin)
{
	ARRAY_APPEND(scores->margins, scores->margin_count, margin);
}

int class_scores_add(struct class_scores *sum, const struct class_scores *part, struct error *err)
{
	if (sum->classes == 0)
		class_scores_new(sum, part->classes, false);
	if (sum->classes != part->classes)
		return error_set(err,
				 "received metrics for %zu classes, expected %zu (protocol error)",
				 part->classes, sum->classes);
	for (size_t i = 0; i < ARRAYS * sum->classes; i++)
		sum->actual[i] += part->actual[i];
	for (size_t i = 0; i < part->margin_count; i++)
		class_scores_note_margin(sum, part->margins[i]);
	return 0;
}

void class_scores_release(struct class_scores *scores)
{
	free(scores->actual);
	free(scores->confusion);
	free(scores->margins);
	*scores = (struct class_scores){ 0 };
}

void class_scores_put(struct buf *out, const struct class_scores *scores)
{
	size_t margins = scores->margin_count <= MARGINS_MOST ? scores->margin_count : 0;

	wire_put_u32(out, (uint32_t)scores->classes);
	for (size_t i = 0; i < ARRAYS * scores->classes; i++)
		wire_put_u64(out, scores->actual[i]);
	wire_put_u32(out, (uint32_t)margins);
	for (size_t i = 0; i < margins; i++) {
		wire_put_f64(out, scores->margins[i].margin);
		wire_put_u8(out, scores->margins[i].positive);
	}
}

struct class_scores class_scores_get(struct wire *wire)
{
	struct class_scores scores;
	uint32_t classes = wire_get_u32(wire);

	if (classes > CLASS_SCORES_MOST)
		wire->failed = true;
	class_scores_new(&scores, wire->failed ? 0 : classes, false);
	for (size_t i = 0; i < ARRAYS * scores.classes; i++)
		scores.actual[i] = wire_get_u64(wire);
	for (uint32_t left = wire_get_u32(wire); left > 0 && !wire->failed; left--) {
		struct class_margin margin = { .margin = wire_get_f64(wire) };

		margin.positive = wire_get_u8(wire) != 0;
		class_scores_note_margin(&scores, margin);
	}
	return scores;
}

char *class_name(const struct json *names, size_t class)
{
	const struct json *name = json_at(names, class);
	const char *text = name ? json_text(name) : NULL;
	double number = json_number(name, (double)class);

	return text ? xstrdup(text) : xasprintf(number == floor(number) ? "%.0f" : "%.9g", number);
}

char *class_show(char out[CLASS_TEXT], const char *name)
{
	const unsigned char *at = (const unsigned char *)name;
	size_t length = 0, bytes = 0;
	uint32_t code;

	for (size_t width = 0; *at && width < CLASS_WIDTH; width++, at += bytes) {
		bytes = utf8_next(at, strnlen((const char *)at, 4), &code);
		if (bytes == 0 || code < ' ' || (code >= 0x7f && code < 0xa0)) {
			out[length++] = '?';
			bytes = bytes ? bytes : 1;
		} else {
			memcpy(out + length, at, bytes);
			length += bytes;
		}
	}
	memcpy(out + length, *at ? "..." : "", *at ? 4 : 1);
	return out;
}

static double ratio(uint64_t part, uint64_t of)
{
	return of ? (double)part / (double)of : 0;
}

static void add_ratios(struct json *to, double precision, double recall, double f1)
{
	json_add_real(to, "precision", precision);
	json_add_real(to, "recall", recall);
	json_add_real(to, "f1", f1);
}

static double f1_of(const struct class_scores *scores, size_t i)
{
	return ratio(2 * scores->correct[i], scores->actual[i] + scores->predicted[i]);
}

static void add_mistakes(struct json *to, const struct class_scores *scores, size_t i,
			 const struct json *names)
{
	const uint64_t *row = scores->confusion + i * scores->classes;
	size_t most = i ? 0 : 1;
	SCOPED_FREE char *name = NULL;

	for (size_t j = 0; j < scores->classes; j++)
		if (j != i && row[j] > row[most])
			most = j;
	if (most >= scores->classes || row[most] == 0)
		return;
	name = class_name(names, most);
	json_add_text(to, "mistaken_for", name);
	json_add_count(to, "mistaken", row[most]);
}

struct json *class_scores_json(const struct class_scores *scores, const struct json *names)
{
	struct json *list = json_array_new();

	for (size_t i = 0; i < scores->classes; i++) {
		struct json *json = json_add_object(list, NULL);
		SCOPED_FREE char *name = class_name(names, i);

		json_add_text(json, "class", name);
		json_add_count(json, "count", scores->actual[i]);
		add_ratios(json, ratio(scores->correct[i], scores->predicted[i]),
			   ratio(scores->correct[i], scores->actual[i]), f1_of(scores, i));
		if (scores->confusion)
			add_mistakes(json, scores, i, names);
	}
	return list;
}

void class_scores_add_means(struct json *to, const struct class_scores *scores)
{
	double precision = 0, recall = 0, f1 = 0, occur = 0;

	for (size_t i = 0; i < scores->classes; i++) {
		occur += scores->actual[i] || scores->predicted[i];
		precision += ratio(scores->correct[i], scores->predicted[i]);
		recall += ratio(scores->correct[i], scores->actual[i]);
		f1 += f1_of(scores, i);
	}
	if (occur > 0)
		add_ratios(to, precision / occur, recall / occur, f1 / occur);
}

/* The Mann-Whitney statistic of sorted margins: the share of (negative, positive) pairs that are
 * in order, where a tie counts half. */
static double ordered_share(const double *negative, size_t negatives, const double *positive,
			    size_t positives)
{
	size_t below = 0, up_to = 0;
	double pairs = 0;

	for (size_t i = 0; i < positives; i++) {
		double slack = TIE * fmax(1, fabs(positive[i]));

		while (below < negatives && negative[below] < positive[i] - slack)
			below++;
		while (up_to < negatives && negative[up_to] <= positive[i] + slack)
			up_to++;
		pairs += (double)(below + up_to) / 2;
	}
	return pairs / ((double)negatives * (double)positives);
}

double class_scores_roc_auc(const struct class_scores *scores)
{
	size_t count = scores->margin_count, negatives = 0, positives = 0;
	SCOPED_FREE double *sorted = NULL;

	if (scores->classes != 2 || count != scores->actual[0] + scores->actual[1])
		return NAN;
	sorted = xcalloc(count, sizeof(*sorted));
	for (size_t i = 0; i < count && !isnan(scores->margins[i].margin); i++)
		sorted[scores->margins[i].positive ? count - ++positives : negatives++] =
			scores->margins[i].margin;
	if (!negatives || !positives || negatives + positives != count)
		return NAN;
	numbers_sort(sorted, negatives);
	numbers_sort(sorted + negatives, positives);
	return ordered_share(sorted, negatives, sorted + negatives, positives);
}

void class_scores_add_confusion(struct json *to, const struct class_scores *scores)
{
	bool dense = scores->classes <= PRINTED_MOST;
	struct json *rows;

	if (!scores->confusion)
		return;
	rows = json_add_array(to, dense ? "confusion" : "sparse_confusion");
	for (size_t i = 0; i < scores->classes; i++) {
		const uint64_t *counts = scores->confusion + i * scores->classes;
		struct json *row = dense ? json_add_array(rows, NULL) : json_add_object(rows, NULL);

		for (size_t j = 0; j < scores->classes; j++)
			if (dense)
				json_add_count(row, NULL, counts[j]);
			else if (counts[j])
				json_add_count(row, units_format("%zu", j).text, counts[j]);
	}
}

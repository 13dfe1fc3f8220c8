/* Correct and wrong predictions of each class. */
#include "lib/protocol/class_scores.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/utf8.h"
#include "lib/base/wire.h"

enum {
	ARRAYS = 3,	    /* actual, predicted, correct */
	MATRIX_MOST = 2000, /* classes of a confusion matrix: 32 MB */
	PRINTED_MOST = 100,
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

void class_scores_clear(struct class_scores *scores)
{
	size_t classes = scores->classes;

	if (classes)
		memset(scores->actual, 0, ARRAYS * classes * sizeof(*scores->actual));
	if (scores->confusion)
		memset(scores->confusion, 0, classes * classes * sizeof(*scores->confusion));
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

int class_scores_add(struct class_scores *sum, const struct class_scores *part, struct error *err)
{
	if (sum->classes == 0)
		class_scores_new(sum, part->classes, false);
	if (sum->classes != part->classes)
		return error_set(err, "scores of %zu classes, but %zu before", part->classes,
				 sum->classes);
	for (size_t i = 0; i < ARRAYS * sum->classes; i++)
		sum->actual[i] += part->actual[i];
	return 0;
}

void class_scores_release(struct class_scores *scores)
{
	free(scores->actual);
	free(scores->confusion);
	*scores = (struct class_scores){ 0 };
}

void class_scores_put(struct buf *out, const struct class_scores *scores)
{
	wire_put_u32(out, (uint32_t)scores->classes);
	for (size_t i = 0; i < ARRAYS * scores->classes; i++)
		wire_put_u64(out, scores->actual[i]);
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
	return scores;
}

char *class_name(const struct json *names, size_t class)
{
	const struct json *name = json_at(names, class);
	const char *text = name ? json_text(name) : NULL;

	return text ? xstrdup(text) : xasprintf("%.0f", json_number(name, (double)class));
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
	char *name;

	for (size_t j = 0; j < scores->classes; j++)
		if (j != i && row[j] > row[most])
			most = j;
	if (most >= scores->classes || row[most] == 0)
		return;
	name = class_name(names, most);
	json_add_text(to, "mistaken_for", name);
	json_add_count(to, "mistaken", row[most]);
	free(name);
}

struct json *class_scores_json(const struct class_scores *scores, const struct json *names)
{
	struct json *list = json_array_new();

	for (size_t i = 0; i < scores->classes; i++) {
		struct json *json = json_object_new();
		char *name = class_name(names, i);

		json_add_text(json, "class", name);
		json_add_count(json, "count", scores->actual[i]);
		add_ratios(json, ratio(scores->correct[i], scores->predicted[i]),
			   ratio(scores->correct[i], scores->actual[i]), f1_of(scores, i));
		if (scores->confusion)
			add_mistakes(json, scores, i, names);
		json_add(list, NULL, json);
		free(name);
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

struct json *class_scores_confusion(const struct class_scores *scores)
{
	struct json *rows;

	if (!scores->confusion || scores->classes > PRINTED_MOST)
		return NULL;
	rows = json_array_new();
	for (size_t i = 0; i < scores->classes; i++) {
		struct json *row = json_array_new();

		for (size_t j = 0; j < scores->classes; j++)
			json_add_count(row, NULL, scores->confusion[i * scores->classes + j]);
		json_add(rows, NULL, row);
	}
	return rows;
}

/* Predictions as lines of text, in CSV or JSON. */
#include "runtime/infer/prediction.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/protocol/class_scores.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/table/syntax/csv_writer.h"

static void quote_json(char **text)
{
	struct buf quoted = { 0 };

	json_print_text(*text, &quoted);
	free(*text);
	*text = buf_take(&quoted);
}

/* True if JSON can represent every class as a number, exactly as it is written. */
static bool are_json_numbers(const struct json *classes)
{
	for (size_t i = 0; i < json_size(classes); i++) {
		const char *text = json_text(json_at(classes, i));

		if (text && !label_is_json_number(text))
			return false;
	}
	return true;
}

static void name_classes(struct prediction_format *out, const struct json *classes)
{
	bool numbers = are_json_numbers(classes);

	out->names = xcalloc(out->classes, sizeof(*out->names));
	out->keys = xcalloc(out->classes, sizeof(*out->keys));
	for (size_t i = 0; i < out->classes; i++) {
		out->names[i] = class_name(classes, i);
		out->keys[i] = xasprintf("%s%s", out->json ? "" : "probability_", out->names[i]);
	}
	if (out->all)
		csv_writer_unique(out->writer, out->keys, out->classes, &(struct vocabulary){ 0 });
	for (size_t i = 0; out->json && i < out->classes; i++) {
		if (!numbers)
			quote_json(&out->names[i]);
		quote_json(&out->keys[i]);
	}
}

static void prediction_add_column(struct prediction_format *out, const char *name)
{
	vocabulary_add(&out->columns, name, strlen(name));
}

void prediction_format_init(struct prediction_format *out, const struct json *label)
{
	const struct json *classes = json_get(label, "classes");

	out->classes = json_size(classes);
	name_classes(out, classes);
	prediction_add_column(out, "prediction");
	if (out->classes)
		prediction_add_column(out, out->margins ? "margin" : "probability");
	if (out->all && out->json)
		prediction_add_column(out, "probabilities");
	for (size_t i = 0; out->all && !out->json && i < out->classes; i++)
		prediction_add_column(out, out->keys[i]);
	out->shift = json_get_real(label, "shift", 0);
	out->scale = json_get_real(label, "scale", 1);
}

void prediction_format_release(struct prediction_format *format)
{
	texts_free(format->names, format->classes);
	texts_free(format->keys, format->classes);
	vocabulary_release(&format->columns);
	*format = (struct prediction_format){ 0 };
}

void prediction_header(const struct prediction_format *format, const struct buf *kept,
		       struct buf *out)
{
	buf_add(out, kept->data, kept->length);
	for (size_t i = 0; i < format->columns.count; i++) {
		csv_writer_cell(format->writer, format->columns.words[i].text, out);
		buf_add(out, i + 1 < format->columns.count ? "," : "\n", 1);
	}
}

static void put_text(struct buf *out, const char *text)
{
	buf_add(out, text, strlen(text));
}

/* With six decimals, but without zeros at the end; tiny ones as 1.2e-07. */
static void put_probability(struct buf *out, double p)
{
	unsigned millionths = (unsigned)(p * 1e6 + 0.5);
	char text[] = "0.000000";
	size_t length = sizeof(text) - 1;

	if (millionths >= 1000000) {
		put_text(out, "1");
		return;
	}
	if (millionths < 1000) {
		buf_addf(out, "%.4g", p);
		return;
	}
	for (size_t i = length; i > 2; millionths /= 10)
		text[--i] = (char)('0' + millionths % 10);
	while (text[length - 1] == '0')
		length--;
	buf_add(out, text, length);
}

/* Prints enough digits to restore a float exactly. */
static void put_value(struct buf *out, double value)
{
	buf_addf(out, fabs(value) >= 1e9 && fabs(value) < 1e15 ? "%.0f" : "%.9g", value);
}

/* Logits become probabilities; *best is the most probable class. A single output is that of class 1
 * of two. */
struct scores {
	const float *z;
	size_t count, best;
	double most, sum; /* of the largest output; of exp(z - most) */
};

static struct scores find_best(const float *z, size_t count)
{
	struct scores scores = { .z = z, .count = count };

	if (count == 1) {
		scores.best = z[0] > 0;
		scores.most = fabsf(z[0]);
		scores.sum = 1 + exp(-scores.most);
		return scores;
	}
	for (size_t i = 1; i < count; i++)
		if (z[i] > z[scores.best])
			scores.best = i;
	scores.most = z[scores.best];
	for (size_t i = 0; i < count; i++)
		scores.sum += exp(z[i] - scores.most);
	return scores;
}

static double probability(const struct scores *scores, size_t class)
{
	if (scores->count == 1)
		return (class == scores->best ? 1 : exp(-scores->most)) / scores->sum;
	return exp(scores->z[class] - scores->most) / scores->sum;
}

/* Distance of the best class to the next one; of a single output, to the boundary. */
static double margin(const struct scores *scores)
{
	double next = -INFINITY;

	for (size_t i = 0; scores->count > 1 && i < scores->count; i++)
		if (i != scores->best)
			next = fmax(next, scores->z[i]);
	return scores->count > 1 ? scores->most - next : scores->most;
}

static void put_class(const struct prediction_format *format, const struct scores *scores,
		      struct buf *out)
{
	bool json = format->json;

	if (json)
		put_text(out, format->names[scores->best]);
	else
		csv_writer_cell(format->writer, format->names[scores->best], out);
	put_text(out, !json ? "," : format->margins ? ", \"margin\": " : ", \"probability\": ");
	if (format->margins)
		put_value(out, margin(scores));
	else
		put_probability(out, probability(scores, scores->best));
	if (!format->all)
		return;
	put_text(out, json ? ", \"probabilities\": {" : "");
	for (size_t i = 0; i < format->classes; i++) {
		put_text(out, !json ? "," : i ? ", " : "");
		if (json) {
			put_text(out, format->keys[i]);
			put_text(out, ": ");
		}
		put_probability(out, probability(scores, i));
	}
	put_text(out, json ? "}" : "");
}

bool prediction_add(const struct prediction_format *format, const char *kept, size_t length,
		    const float *outputs, size_t count, struct buf *out)
{
	for (size_t i = 0; i < count; i++)
		if (!isfinite(outputs[i]))
			return false;
	put_text(out, format->json ? "{" : "");
	buf_add(out, kept, length);
	put_text(out, format->json ? "\"prediction\": " : "");
	if (format->classes) {
		struct scores scores = find_best(outputs, count);

		put_class(format, &scores, out);
	} else {
		put_value(out, outputs[0] * format->scale + format->shift);
	}
	put_text(out, format->json ? "}\n" : "\n");
	return true;
}

void prediction_add_empty(const struct prediction_format *format, const char *kept, size_t length,
			  struct buf *out)
{
	put_text(out, format->json ? "{" : "");
	buf_add(out, kept, length);
	put_text(out, format->json ? "\"prediction\": null}" : "");
	for (size_t i = 1; !format->json && i < format->columns.count; i++)
		put_text(out, ",");
	put_text(out, "\n");
}

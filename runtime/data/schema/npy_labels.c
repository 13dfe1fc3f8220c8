/* NumPy arrays as the labels of a dataset. */
#include "runtime/data/schema/npy_labels.h"

#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/npy_file.h"
#include "runtime/data/core/statistics.h"

enum { RESIDENT = 1 << 20 }; /* labels that a pass reads before it drops their pages */

static bool is_one_hot(const struct npy_file *y)
{
	return y->count > y->dim[0];
}

static int check_layout(const struct npy_file *y, bool classifies, struct error *err)
{
	if (is_one_hot(y) && (!classifies || y->rank != 2 || npy_file_has_text(y)))
		return npy_file_error(err, y,
				      "has %zu labels per sample; save one, such as y[:, 0]",
				      y->count / y->dim[0]);
	if (npy_file_has_text(y) && !classifies)
		return npy_file_error(
			err, y,
			"has text labels, but regression needs numbers; set data.task: "
			"classify, or save them after astype('float32')");
	return 0;
}

static int read_one_hot(const struct npy_file *y, size_t sample, double *out, struct error *err)
{
	size_t ones = 0, zeros = 0;

	for (size_t k = 0; k < y->dim[1]; k++) {
		double value = npy_file_element(y, sample * y->stride[0] + k * y->stride[1]);

		zeros += value == 0;
		ones += value == 1;
		if (value == 1)
			*out = (double)k;
	}
	if (ones != 1 || zeros != y->dim[1] - 1)
		return error_set(
			err,
			"its %zu labels are not one-hot (a single 1, otherwise 0); save one "
			"label per sample, such as y.argmax(1)",
			y->dim[1]);
	return 0;
}

/* The text of `out` points into `text`, and is NULL for a number. */
static int read_label(const struct npy_file *y, size_t sample, bool classifies,
		      struct label_class *out, struct buf *text, struct error *err)
{
	*out = (struct label_class){ 0 };
	if ((sample + 1) % RESIDENT == 0)
		mapped_forget(&y->file);
	if (is_one_hot(y))
		return read_one_hot(y, sample, &out->value, err);
	if (npy_file_has_text(y)) {
		if (!npy_file_text(y, sample, text))
			return error_set(err, "the label is not valid %s text",
					 y->kind == 'S' ? "UTF-8" : "Unicode");
		out->text = buf_text(text);
		if (label_missing(out->text))
			return error_set(err, "the label is missing ('%s'); remove the sample",
					 out->text);
		return 0;
	}
	out->value = npy_file_element(y, sample);
	if (!(fabs(out->value) <= FLT_MAX))
		return error_set(err, "the label is %s",
				 isnan(out->value) ? "NaN" : "infinite or too large for float32");
	if (classifies && out->value != floor(out->value))
		return error_set(
			err, "label %g is not an integer; for regression set data.task: regress",
			out->value);
	return 0;
}

static void add_label(struct npy_labels *labels, const char *text, double value)
{
	if (text) {
		vocabulary_add(&labels->seen, text, strlen(text));
		labels->text = true;
		return;
	}
	value = value == 0 ? 0 : value; /* not -0 */
	if (labels->seen.count <= NPY_MOST_CLASSES)
		vocabulary_add(&labels->seen, (const char *)&value, sizeof(value));
	labels->negative = labels->negative || value < 0;
	if (value >= (double)labels->indices)
		labels->indices = value < NPY_MOST_CLASSES ? (size_t)value + 1 : NPY_MOST_CLASSES;
}

int npy_labels_scan(struct npy_labels *labels, const struct npy_file *y, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	struct label_class label;

	if (check_layout(y, true, err) < 0)
		return -1;
	for (size_t i = 0; i < y->dim[0]; i++) {
		int status = read_label(y, i, true, &label, &text, err);

		if (status == 0 && label.text && labels->seen.count > NPY_MOST_CLASSES)
			status = error_set(err, "there are more than %d classes", NPY_MOST_CLASSES);
		if (status < 0)
			return npy_file_blame(y, i, err);
		add_label(labels, label.text, label.value);
	}
	if (is_one_hot(y)) /* the last class may have no sample */
		add_label(labels, NULL, (double)(y->dim[1] - 1));
	return 0;
}

void npy_labels_add_list(struct npy_labels *labels, const struct json *list)
{
	for (size_t i = 0; i < json_size(list); i++)
		add_label(labels, json_text(json_at(list, i)), json_number(json_at(list, i), 0));
}

static int compare_labels(const void *first, const void *second)
{
	const struct label_class *a = first, *b = second;

	return a->text ? strcmp(a->text, b->text) : (a->value > b->value) - (a->value < b->value);
}

bool npy_labels_are_sparse(size_t distinct, double largest)
{
	return largest >= 2 * (double)distinct;
}

int npy_labels_finish(struct npy_labels *labels, size_t wanted, struct error *err)
{
	struct label_classes *classes = &labels->classes;
	size_t count = labels->seen.count;

	if (!labels->text && !labels->negative &&
	    !(wanted == count && npy_labels_are_sparse(count, (double)labels->indices - 1))) {
		classes->count = wanted ? wanted : labels->indices;
		return 0;
	}
	if (labels->text && (labels->negative || labels->indices))
		return error_set(
			err, "some label files have text and others have numbers; use one kind");
	if (count > NPY_MOST_CLASSES)
		return error_set(
			err,
			"there are more than %d classes; for regression set data.task: regress",
			NPY_MOST_CLASSES);
	if (wanted && wanted != count)
		return error_set(
			err,
			"data.classes is %zu, but there are %zu distinct labels, some of them %s; "
			"remove data.classes",
			wanted, count, labels->text ? "text" : "negative");
	*classes = (struct label_classes){ .entries = xcalloc(count, sizeof(*classes->entries)),
					   .count = count,
					   .kind = labels->text ? LABEL_WORDS : LABEL_NUMBERS };
	for (size_t i = 0; i < count; i++)
		if (labels->text)
			classes->entries[i].text = labels->seen.words[i].text;
		else
			memcpy(&classes->entries[i].value, labels->seen.words[i].text,
			       sizeof(double));
	qsort(classes->entries, count, sizeof(*classes->entries), compare_labels);
	return 0;
}

/* Returns 1, with an error, for a class that does not occur in the training data. */
static int encode_label(const struct npy_labels *labels, const struct label_class *label,
			float *out, struct error *err)
{
	const struct label_classes *classes = &labels->classes;
	const struct label_class *found;

	*out = (float)label->value;
	if (labels->text != (label->text != NULL))
		return error_set(err, "the label is %s, but the classes are %s",
				 label->text ? "text" : "a number",
				 label->text ? "numbers" : "text");
	if (!classes->entries) {
		if (classes->count && (label->value < 0 || label->value >= (double)classes->count))
			return error_as(err, ERROR_CLASS, "label %.0f is out of range 0..%zu",
					label->value, classes->count - 1);
		return 0;
	}
	found = bsearch(label, classes->entries, classes->count, sizeof(*label), compare_labels);
	if (!found && label->text)
		error_as(err, ERROR_CLASS, "label '%.60s' does not occur in the training data",
			 label->text);
	else if (!found)
		error_as(err, ERROR_CLASS, "label %.0f does not occur in the training data",
			 label->value);
	*out = found ? (float)(found - classes->entries) : (float)classes->count;
	return !found;
}

int npy_labels_encode(const struct npy_labels *labels, const struct npy_file *y, float *targets,
		      struct buf *note, struct error *err)
{
	bool classifies = labels->classes.count > 0;
	SCOPED_BUF struct buf text = { 0 };
	struct label_class label;
	struct error first;
	size_t unseen = 0;

	if (check_layout(y, classifies, err) < 0)
		return -1;
	if (is_one_hot(y) && labels->classes.entries)
		return npy_file_error(err, y,
				      "has one-hot labels, but the classes are not indices from 0");
	for (size_t i = 0; i < y->dim[0]; i++) {
		int status = read_label(y, i, classifies, &label, &text, err);

		if (status == 0)
			status = encode_label(labels, &label, &targets[i], err);
		if (status > 0 && unseen++ == 0)
			first = *err;
		if (status > 0 && note && unseen < y->dim[0])
			status = 0;
		if (status != 0)
			return npy_file_blame(y, i, err);
	}
	if (unseen)
		buf_addf(note,
			 "%s has unseen classes in %zu of %zu samples (%s); they count as wrong "
			 "predictions, and are left out of the loss",
			 y->name, unseen, y->dim[0], first.text);
	return 0;
}

struct json *npy_labels_disclose(const struct npy_labels *labels, const struct dataset *train,
				 size_t least)
{
	const struct label_class *entries = labels->classes.entries;
	struct json *counts = statistics_of_classes(train, least), *list = json_array_new();

	for (size_t i = 0; i < train->classes; i++) {
		if (json_count(json_at(counts, i), 0) == 0)
			continue;
		if (labels->text)
			json_add_text(list, NULL, entries[i].text);
		else
			json_add_real(list, NULL, entries ? entries[i].value : (double)i);
	}
	json_free(counts);
	return list;
}

void npy_labels_release(struct npy_labels *labels)
{
	free(labels->classes.entries);
	vocabulary_release(&labels->seen);
	*labels = (struct npy_labels){ 0 };
}

/* Mapping of class labels, read as texts, to class numbers. */
#include "runtime/data/schema/label.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "runtime/data/text/numeral.h"
#include "runtime/data/text/vocabulary.h"

enum { MOST_CLASSES = 1 << 20 };

bool label_missing(const char *label)
{
	static const char *const words[] = { "", "?", "nan", "null", "<na>", "#n/a" };

	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if ((*label | 0x20) == (*words[i] | 0x20) && strcasecmp(label, words[i]) == 0)
			return true;
	return false;
}

static int refuse_missing(const char *label, struct error *err)
{
	return error_as(err, ERROR_NO_VALUE,
			"the label is missing%s%s%s; to skip such rows, set data.missing to drop",
			label[0] ? " ('" : "", label, label[0] ? "')" : "");
}

static int class_number(const char *label, size_t classes, size_t *out, struct error *err)
{
	double number;

	if (units_real(&number, label, err) < 0 || number != floor(number))
		return error_set(err, "label '%s' is not an integer class index", label);
	if (number < 0 || number >= (double)classes)
		return error_as(err, ERROR_CLASS, "label %s is out of range 0..%zu", label,
				classes - 1);
	*out = (size_t)number;
	return 0;
}

static bool is_number(const char *label)
{
	struct error ignored;
	double value;

	return units_real(&value, label, &ignored) == 0;
}

bool label_is_code(const char *label)
{
	const char *digits = label + (*label == '+' || *label == '-');
	struct error ignored;
	double value;

	return units_real(&value, label, &ignored) == 0 &&
	       ((digits[0] == '0' && isalnum((unsigned char)digits[1])) || fabs(value) >= 1e15);
}

bool label_is_json_number(const char *label)
{
	SCOPED_FREE char *list = xasprintf("[%s]", label);
	struct error ignored;
	SCOPED_JSON struct json *json = json_parse(list, strlen(list), &ignored);
	double value = json_size(json) == 1 ? json_number(json_at(json, 0), NAN) : NAN;

	return value == floor(value) && !label_is_code(label) && !strpbrk(label, " \t\r\n");
}

/* The number of classes is `wanted`, or one more than the largest label. */
static int count_numbers(struct label_classes *out, char *const *labels, size_t count,
			 size_t wanted, size_t *at, struct error *err)
{
	struct error ignored;
	size_t number = 0;

	out->count = wanted;
	for (*at = 0; !wanted && *at < count; ++*at) {
		if (class_number(labels[*at], MOST_CLASSES, &number, err) < 0)
			return -1;
		if (number >= out->count)
			out->count = number + 1;
	}
	out->entries = xcalloc(out->count, sizeof(*out->entries));
	for (size_t i = 0; i < out->count; i++)
		out->entries[i].value = (double)i;
	for (size_t i = count; i-- > 0;) /* label_number reports invalid labels */
		if (class_number(labels[i], out->count, &number, &ignored) == 0)
			out->entries[number].text = labels[i];
	return 0;
}

static int whole_number(const char *label, double *out, struct error *err)
{
	if (numeral_missing(label))
		return refuse_missing(label, err);
	if (units_real(out, label, err) < 0)
		return error_set(err, "label '%s' is not a number", label);
	if (*out != floor(*out))
		return error_set(
			err, "label '%s' is not an integer; for regression set data.task: regress",
			label);
	return 0;
}

static int read_class(const struct label_classes *classes, const char *label,
		      struct label_class *out, struct error *err)
{
	*out = (struct label_class){ .text = label, .by_text = true };
	if (classes->kind == LABEL_WORDS)
		return 0;
	out->by_text = classes->as_text && label_is_code(label);
	return whole_number(label, &out->value, err);
}

static int compare_classes(const void *first, const void *second)
{
	const struct label_class *a = first, *b = second;

	if (a->value != b->value)
		return a->value < b->value ? -1 : 1;
	return a->by_text && b->by_text ? strcmp(a->text, b->text) : b->by_text - a->by_text;
}

static struct label_class *find_class(const struct label_classes *classes,
				      const struct label_class *class)
{
	return bsearch(class, classes->entries, classes->count, sizeof(*class), compare_classes);
}

static int check_word(const struct label_classes *classes, const char *label, struct error *err)
{
	if (label_missing(label))
		return refuse_missing(label, err);
	if (!classes->as_text && is_number(label))
		return error_set(err, "label '%s' is a number, but other labels are text", label);
	return 0;
}

static int find_distinct(struct label_classes *out, char *const *labels, size_t count, size_t *at,
			 struct error *err)
{
	SCOPED_FREE struct label_class *all = xcalloc(count, sizeof(*all));

	for (*at = 0; *at < count; ++*at)
		if ((out->kind == LABEL_WORDS && check_word(out, labels[*at], err) < 0) ||
		    read_class(out, labels[*at], &all[*at], err) < 0)
			return -1;
	out->entries = xcalloc(count, sizeof(*out->entries));
	memcpy(out->entries, all, count * sizeof(*all));
	qsort(out->entries, count, sizeof(*all), compare_classes);
	for (size_t i = 0; i < count; i++)
		if (i == 0 || compare_classes(&out->entries[i], &out->entries[out->count - 1]) != 0)
			out->entries[out->count++] = out->entries[i];
	for (size_t i = count; i-- > 0;) /* qsort is not stable */
		find_class(out, &all[i])->text = all[i].text;
	out->entries = xrealloc(out->entries, out->count, sizeof(*out->entries));
	return 0;
}

/* Reports the first label that exceeds the number of classes. */
static int refuse_class(const struct label_classes *classes, char *const *labels, size_t wanted,
			size_t *at, struct error *err)
{
	for (*at = 0; strcmp(labels[*at], classes->entries[wanted].text) != 0;)
		++*at;
	return error_set(err,
			 "too many classes at label '%s': the data has %zu distinct labels, but "
			 "data.classes is %zu",
			 labels[*at], classes->count, wanted);
}

/* True if most of the first labels are numbers, or half of them including the first. */
static bool are_numbers(char *const *labels, size_t count)
{
	size_t looked = count < LABEL_LOOKED ? count : LABEL_LOOKED, numbers = 0;

	for (size_t i = 0; i < looked; i++)
		numbers += is_number(labels[i]);
	return 2 * numbers > looked || (2 * numbers == looked && is_number(labels[0]));
}

/* True for classes such as 1, 2 and 3+. A word among missing values or among many fractions is an
 * error in a numeric column. */
static bool are_mixed(char *const *labels, size_t count, size_t samples)
{
	SCOPED(vocabulary_release) struct vocabulary distinct = { 0 };
	bool word = false, fraction = false, many;
	struct error ignored;

	for (size_t i = 0; i < count; i++) {
		double value;

		if (units_real(&value, labels[i], &ignored) == 0)
			fraction = fraction || value != floor(value);
		else
			word = word || !numeral_missing(labels[i]);
	}
	for (size_t i = 0; word && fraction && i < count; i++)
		vocabulary_add(&distinct, labels[i], strlen(labels[i]));
	many = label_classes_many(distinct.count, samples);
	return word && !many;
}

bool label_are_words(char *const *labels, size_t count, struct label_rules rules)
{
	return rules.words || !are_numbers(labels, count) ||
	       (rules.as_text && !rules.counted &&
		are_mixed(labels, count, rules.samples ? rules.samples : count));
}

int label_classes_find(struct label_classes *out, char *const *labels, size_t count,
		       struct label_rules rules, size_t *at, struct error *err)
{
	bool words = label_are_words(labels, count, rules);

	*out = (struct label_classes){ .kind = words	       ? LABEL_WORDS
					       : rules.counted ? LABEL_COUNTED
							       : LABEL_NUMBERS,
				       .as_text = rules.as_text };
	if (out->kind == LABEL_COUNTED)
		return count_numbers(out, labels, count, rules.classes, at, err);
	if (find_distinct(out, labels, count, at, err) < 0)
		return -1;
	if (rules.classes && out->count > rules.classes)
		return refuse_class(out, labels, rules.classes, at, err);
	return 0;
}

static void note_mixed(const struct label_classes *classes, const char *where, struct buf *notes)
{
	const char *number = NULL, *word = NULL;

	for (size_t i = classes->count; i-- > 0;)
		*(is_number(classes->entries[i].text) ? &number : &word) = classes->entries[i].text;
	if (number && word)
		buf_addf(notes,
			 "%s mixes numeric and text labels, such as '%s' and '%s'; each distinct "
			 "value is treated as a class\n",
			 where, number, word);
}

void label_classes_note(const struct label_classes *classes, char *const *labels, size_t count,
			const char *where, struct buf *notes)
{
	struct error ignored;
	float number;

	if (classes->kind == LABEL_WORDS) {
		note_mixed(classes, where, notes);
		return;
	}
	for (size_t i = 0; i < count && label_number(classes, labels[i], &number, &ignored) == 0;
	     i++) {
		const char *first = classes->entries[(size_t)number].text;

		if (strcmp(first, labels[i]) == 0)
			continue;
		buf_addf(notes, "%s has both '%s' and '%s', which are treated as the same class\n",
			 where, first, labels[i]);
		return;
	}
}

bool label_classes_many(size_t classes, size_t samples)
{
	return classes >= 3 &&
	       (2 * classes > samples || (classes >= 100 && 10 * classes > samples));
}

static int refuse_unseen(const struct label_classes *classes, const char *label, struct error *err)
{
	for (size_t i = 0; i < classes->count && i < LABEL_LOOKED; i++)
		if (classes->entries[i].text && strcasecmp(classes->entries[i].text, label) == 0)
			return error_as(err, ERROR_CLASS,
					"label '%s' does not occur in the training data, which has "
					"'%s'; labels are case-sensitive",
					label, classes->entries[i].text);
	return error_as(err, ERROR_CLASS, "label '%s' does not occur in the training data", label);
}

int label_number(const struct label_classes *classes, const char *label, float *out,
		 struct error *err)
{
	struct label_class class;
	size_t number = 0;

	if (classes->kind == LABEL_COUNTED) {
		if (class_number(label, classes->count, &number, err) < 0)
			return -1;
	} else {
		const struct label_class *found;

		if (read_class(classes, label, &class, err) < 0)
			return -1;
		found = find_class(classes, &class);
		if (!found && label_missing(label))
			return refuse_missing(label, err);
		if (!found)
			return refuse_unseen(classes, label, err);
		number = (size_t)(found - classes->entries);
	}
	*out = (float)number;
	return 0;
}

void label_classes_release(struct label_classes *classes)
{
	free(classes->entries);
	*classes = (struct label_classes){ 0 };
}

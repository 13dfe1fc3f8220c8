/* Choice of the label among the columns of a table, and detection of features that restate it. */
#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/table/profile/profile.h"

enum { MOST_WHOLE = 20 }; /* more distinct whole numbers are quantities */
enum { LEAST_ROWS = 30 }; /* in fewer, a feature may match the label by chance */

enum { MOST_SAMPLES = 4000, MOST_CLASSES = 64 };

/* One column, with a number for each distinct word. */
struct feature {
	double *x;     /* [samples]; NAN: missing */
	size_t levels; /* number of distinct words; 0: quantities */
};

static struct feature read_feature(const struct profile *profile, size_t column, bool words,
				   size_t samples)
{
	size_t step = profile_sampled(profile) / samples;
	struct feature feature = { .x = xcalloc(samples, sizeof(*feature.x)) };
	SCOPED(vocabulary_release) struct vocabulary known = { 0 };

	for (size_t i = 0; i < samples; i++) {
		const char *cell = profile_cell(profile, i * step, column);

		feature.x[i] = words ? vocabulary_add(&known, cell, strlen(cell))
				     : profile_number(profile, cell);
	}
	feature.levels = known.count;
	return feature;
}

/* Adds the log-likelihood of each class, from the frequencies of words with one added to each. */
static void add_words(const struct feature *feature, const struct feature *label, size_t samples,
		      double *scores)
{
	size_t classes = label->levels;
	SCOPED_FREE double *times = xcalloc(classes * feature->levels, sizeof(*times));
	SCOPED_FREE double *totals = xcalloc(classes, sizeof(*totals));

	for (size_t i = 0; i < samples; i += 2) {
		times[(size_t)label->x[i] * feature->levels + (size_t)feature->x[i]]++;
		totals[(size_t)label->x[i]]++;
	}
	for (size_t i = 1; i < samples; i += 2)
		for (size_t c = 0; c < classes; c++)
			scores[i * classes + c] +=
				log((times[c * feature->levels + (size_t)feature->x[i]] + 1) /
				    (totals[c] + (double)feature->levels));
}

struct normal {
	double count, mean, squares;
};

/* The same from a normal distribution for each class (Welford's update). */
static void add_numbers(const struct feature *feature, const struct feature *label, size_t samples,
			double *scores)
{
	size_t classes = label->levels;
	struct normal normals[MOST_CLASSES] = { 0 }, all = { 0 };

	for (size_t i = 0; i < samples; i += 2) {
		struct normal *both[] = { &normals[(size_t)label->x[i]], &all };

		for (size_t k = 0; k < 2 && !isnan(feature->x[i]); k++) {
			double distance = feature->x[i] - both[k]->mean;

			both[k]->mean += distance / ++both[k]->count;
			both[k]->squares += distance * (feature->x[i] - both[k]->mean);
		}
	}
	if (all.squares <= 0)
		return;
	for (size_t c = 0; c < classes; c++) {
		const struct normal *normal = &normals[c];
		double variance =
			(normal->squares + 1e-2 * all.squares / all.count) / (normal->count + 1);
		double mean = normal->count > 0 ? normal->mean : all.mean;

		for (size_t i = 1; i < samples; i += 2)
			if (!isnan(feature->x[i]))
				scores[i * classes + c] -=
					(log(variance) + pow(feature->x[i] - mean, 2) / variance) /
					2;
	}
}

static double find_skill(const struct feature *label, const double *scores, size_t samples)
{
	size_t classes = label->levels, right = 0, tested = samples / 2, most = 0;
	size_t times[MOST_CLASSES] = { 0 };

	for (size_t i = 1; i < samples; i += 2) {
		const double *row = scores + i * classes;
		size_t best = 0;

		for (size_t c = 1; c < classes; c++)
			best = row[c] > row[best] ? c : best;
		right += best == (size_t)label->x[i];
		times[(size_t)label->x[i]]++;
	}
	for (size_t c = 0; c < classes; c++)
		most = times[c] > most ? times[c] : most;
	return most == tested ? 0 : ((double)right - (double)most) / (double)(tested - most);
}

static void add_priors(const struct feature *label, size_t samples, double *scores)
{
	size_t classes = label->levels;
	double times[MOST_CLASSES] = { 0 };

	for (size_t i = 0; i < samples; i += 2)
		times[(size_t)label->x[i]]++;
	for (size_t i = 1; i < samples; i += 2)
		for (size_t c = 0; c < classes; c++)
			scores[i * classes + c] += log(times[c] + 1);
}

/* Predicts a column from the others with naive Bayes: even samples train it, and odd ones test it.
 * Returns the relative error reduction over the majority class: 1 is perfect, 0 or less useless. */
static double naive_bayes_skill(const struct profile *profile, size_t column)
{
	size_t sampled = profile_sampled(profile);
	size_t samples = sampled < MOST_SAMPLES ? sampled : MOST_SAMPLES;
	struct feature label = read_feature(profile, column, true, samples);
	double *scores, skill;

	if (samples < 4 || label.levels < 2 || label.levels > MOST_CLASSES) {
		free(label.x);
		return 0;
	}
	scores = xcalloc(samples * label.levels, sizeof(*scores));
	add_priors(&label, samples, scores);
	for (size_t i = 0; i < profile->width; i++) {
		enum cell_kind kind = profile->columns[i].kind;
		struct feature feature;

		if (i == column || (kind != CELL_NUMBER && kind != CELL_CATEGORY))
			continue;
		feature = read_feature(profile, i, kind == CELL_CATEGORY, samples);
		if (feature.levels)
			add_words(&feature, &label, samples, scores);
		else
			add_numbers(&feature, &label, samples, scores);
		free(feature.x);
	}
	skill = find_skill(&label, scores, samples);
	free(scores);
	free(label.x);
	return skill;
}

/* Names of labels, the most certain first. */
static const char *const label_names[] = { "label",    "labels",   "class",	"target",
					   "y",	       "outcome",  "species",	"diagnosis",
					   "survived", "response", "sentiment", "churn",
					   "category", "price",	   "saleprice", "sale price" };

/* Parts of names that suggest a label, but that features have too. */
static const char *const label_words[] = { "label",	 "target",  "outcome",	     "diagnosis",
					   "churn",	 "churned", "attrition",     "exited",
					   "fraud",	 "default", "selling price", "sale price",
					   "sold price", NULL };

static bool is_class(const struct column_profile *column)
{
	if (column->kind == CELL_NUMBER)
		return column->whole && (!column->unit.text[0] || column->distinct <= 2) &&
		       column->distinct <= MOST_WHOLE &&
		       (column->distinct <= 2 || 3 * column->distinct <= column->numbers);
	return column->kind == CELL_CATEGORY;
}

/* True for names such as "label", "class_id" and "fine_label". */
static bool names_class(const char *name)
{
	static const char *const words[] = { "label", "class", "category", "species", "intent" };

	for (const char *at = name; at && *at; at++)
		for (size_t i = 0; i < ARRAY_SIZE(words); i++)
			if (strncasecmp(at, words[i], strlen(words[i])) == 0)
				return true;
	return false;
}

bool profile_classifies(const struct profile *profile)
{
	const struct column_profile *label = &profile->columns[profile->label];

	/* Classes that are numbers must be integers. Regression would merge "1.1" and "1.10". */
	if ((label->strings || label->categories) && !label->words && !label->whole)
		return label->merges && label->kind == CELL_CATEGORY;
	if (label->whole && !label->unit.text[0] &&
	    (label->codes || label->strings || names_class(label->name)) &&
	    !label_classes_many(label->distinct, label->numbers))
		return true;
	return label->words > 0 || is_class(label);
}

static bool can_be_label(const struct column_profile *column)
{
	return (column->kind == CELL_NUMBER || column->kind == CELL_CATEGORY) &&
	       column->distinct > 1;
}

static bool is_sparse(const struct column_profile *column)
{
	return column->missing > column->numbers + column->words;
}

static bool is_binary(const struct column_profile *column)
{
	return is_class(column) && column->distinct == 2 && !is_sparse(column);
}

static size_t find_named(const struct profile *profile)
{
	for (size_t k = 0; k < ARRAY_SIZE(label_names); k++)
		for (size_t i = profile->width; i-- > 0;)
			if (profile->columns[i].name &&
			    (can_be_label(&profile->columns[i]) || profile->columns[i].mixed) &&
			    suggest_same(profile->columns[i].name, label_names[k]))
				return i;
	return SIZE_MAX;
}

/* True for names such as f0 and f1, which differ only from their first digit on. NULL: no name. */
static bool are_numbered(const char *a, const char *b)
{
	size_t stem = a && b ? strcspn(a, "0123456789") : 0;

	return stem && a[stem] && stem == strcspn(b, "0123456789") && strncmp(a, b, stem) == 0;
}

/* True if the first column, not the last, has the classes: it is the only such column of a
 * table without a header, or the others predict it well. */
static bool is_first(const struct profile *profile, size_t first, size_t last)
{
	const struct column_profile *columns = profile->columns;
	size_t word_columns = 0, class_columns = 0;
	double skill;

	if (!is_class(&columns[first]) || columns[first].missing)
		return false;
	if (are_numbered(columns[first].name, columns[first + 1].name) &&
	    !are_numbered(columns[first].name, columns[last].name))
		return false;
	for (size_t i = 0; i < profile->width; i++) {
		word_columns += columns[i].kind == CELL_CATEGORY;
		class_columns += is_class(&columns[i]);
	}
	if (word_columns == 1 && columns[last].kind == CELL_CATEGORY)
		return false;
	if (!columns[first].name && !columns[first].words && !columns[last].whole &&
	    class_columns == 1)
		return true; /* the layout of LightGBM and XGBoost */
	skill = naive_bayes_skill(profile, first);
	if (skill < 0.5)
		return false;
	return !is_class(&columns[last]) || columns[last].missing ||
	       skill > naive_bayes_skill(profile, last) + 0.1;
}

/* Returns the last column that can be the label, preferably one with few missing values. */
static size_t find_last(const struct profile *profile)
{
	size_t last = SIZE_MAX;

	for (size_t i = 0; i < profile->width; i++)
		if (can_be_label(&profile->columns[i]) &&
		    (last == SIZE_MAX || !is_sparse(&profile->columns[i]) ||
		     is_sparse(&profile->columns[last])))
			last = i;
	return last;
}

/* A binary last column is stronger evidence than a part of a name. */
static size_t find_suggested(const struct profile *profile, size_t last)
{
	for (size_t i = last + 1; !is_binary(&profile->columns[last]) && i-- > 0;)
		if (can_be_label(&profile->columns[i]) && !is_sparse(&profile->columns[i]) &&
		    profile_name_has(&profile->columns[i], label_words))
			return i;
	return SIZE_MAX;
}

static int guess_label(struct profile *profile, struct error *err)
{
	size_t first = 0, last = find_last(profile), found = find_named(profile);
	const char *reason = "guessed from its name";

	if (found == SIZE_MAX && last == SIZE_MAX)
		return error_file(err, profile->path,
				  "has no column that looks like a label; choose one with "
				  "--label COLUMN");
	if (found == SIZE_MAX)
		found = find_suggested(profile, last);
	if (found == SIZE_MAX) {
		while (!can_be_label(&profile->columns[first]))
			first++;
		found = first < last && is_first(profile, first, last) ? first : last;
		reason = found < last && first ? "first usable column, which looks like classes"
			 : found < last	       ? "first column, which looks like classes"
			 : last + 1 == profile->width ? "last column"
						      : "last usable column";
	}
	profile->label = found;
	if (!profile->columns[found].mixed)
		profile->columns[found].reason = reason;
	return 0;
}

/* Returns 0 if the column cannot be the label, and 1 if nothing suggests that it is. */
static int rate_label(const struct profile *profile, size_t at, size_t last)
{
	static const char *const words[] = { "class", "category", "type",    "status", "result",
					     "price", "cost",	  "sales",   "salary", "income",
					     "score", "rating",	  "quality", NULL };
	const struct column_profile *column = &profile->columns[at];

	if (at == profile->label || !can_be_label(column))
		return 0;
	if (is_sparse(column))
		return 1;
	if (at == last || profile_name_has(column, label_words))
		return 6;
	if (profile_name_has(column, words))
		return 5;
	return !is_class(column) ? 1 : at == 0 ? 4 : is_binary(column) ? 3 : 2;
}

size_t profile_other_labels(const struct profile *profile, size_t *out, size_t most)
{
	size_t count = 0, last = find_last(profile);

	for (int rating = 6; rating > 1 || (rating == 1 && !count); rating--)
		for (size_t i = profile->width; count < most && i-- > 0;)
			if (rate_label(profile, i, last) == rating)
				out[count++] = i;
	return count;
}

/* Classes have fewer built-in markers than numbers: among words, "none" is a class. */
static void count_unlabelled(struct profile *profile)
{
	struct column_profile *label = &profile->columns[profile->label];

	label->missing = 0;
	for (size_t i = 0; i < profile->count; i++) {
		char *cell = profile->records[i].fields[profile->label];

		if (!label_missing(cell) &&
		    (strcmp(cell, "\\N") == 0 ||
		     (!label->words && isnan(profile_number(profile, cell)))))
			profile_add_na(profile, cell);
		label->missing += label_missing(cell) || numeral_is_na(cell, &profile->rules);
	}
}

int profile_choose_label(struct profile *profile, const char *wanted, struct error *err)
{
	struct column_profile *label;

	if (profile->count == 0)
		return error_file(err, profile->path, "has a header but no data rows");
	if (profile->width < 2)
		return error_file(
			err, profile->path,
			"has only one column; training needs a label and at least one feature");
	if ((wanted ? column_names_resolve(&profile->names, profile->path, wanted, &profile->label,
					   err)
		    : guess_label(profile, err)) < 0)
		return -1;
	label = &profile->columns[profile->label];
	if (label->mixed)
		return error_file(err, profile->path,
				  ": the label, %s, has %s, such as '%s'; correct the values, or "
				  "list markers of missing values in data.na_values",
				  column_show(label->name, profile->label).text, label->reason,
				  label->odd);
	if (wanted)
		label->reason = "set with --label";
	if (profile_classifies(profile))
		count_unlabelled(profile);
	return 0;
}

/* True if rows with the same value have the same label, even outside the most frequent label. */
static bool determines_label(const struct profile *profile, size_t column)
{
	SCOPED(vocabulary_release) struct vocabulary values = { 0 }, labels = { 0 };
	size_t samples = profile_sampled(profile), right = 0, wrong = 0, most = 0;
	SCOPED_FREE const char **first = xcalloc(samples, sizeof(*first)); /* label, by value */

	for (size_t i = 0; i < samples && 100 * wrong <= samples; i++) {
		const char *cell = profile_cell(profile, i, column);
		const char *label = profile_cell(profile, i, profile->label);
		uint32_t value = vocabulary_add(&values, cell, strlen(cell));

		if (2 * values.count > samples)
			return false;
		if (!first[value]) {
			first[value] = label;
		} else if (strcmp(first[value], label) != 0) {
			wrong++;
		} else {
			vocabulary_add(&labels, label, strlen(label));
			right++;
		}
	}
	for (size_t i = 0; i < labels.count; i++)
		most = labels.words[i].times > most ? labels.words[i].times : most;
	return right - most >= LEAST_ROWS / 3 && 100 * wrong <= right - most;
}

/* True if the squared Pearson correlation exceeds 0.9999 (Welford's update). */
static bool is_proportional(const struct profile *profile, size_t column)
{
	double count = 0, mean_x = 0, mean_y = 0, xx = 0, xy = 0, yy = 0;

	for (size_t i = 0; i < profile_sampled(profile) && count < 10 * LEAST_ROWS; i++) {
		double x = profile_number(profile, profile_cell(profile, i, column));
		double y = profile_number(profile, profile_cell(profile, i, profile->label));
		double dx = x - mean_x, dy = y - mean_y;

		if (isnan(x) || isnan(y))
			continue;
		mean_x += dx / ++count;
		mean_y += dy / count;
		xx += dx * (x - mean_x);
		xy += dx * (y - mean_y);
		yy += dy * (y - mean_y);
	}
	return count >= LEAST_ROWS && xy * xy > 0.9999 * xx * yy;
}

bool profile_leaks(const struct profile *profile, size_t column)
{
	enum cell_kind kind = profile->columns[column].kind;

	if (column == profile->label || profile->count < LEAST_ROWS ||
	    (kind != CELL_NUMBER && kind != CELL_CATEGORY))
		return false;
	if (kind == CELL_NUMBER && !profile_classifies(profile))
		return is_proportional(profile, column);
	return determines_label(profile, column);
}

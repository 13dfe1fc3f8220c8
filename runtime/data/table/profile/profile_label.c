/* Choice of the label among the columns of a table. */
#include <math.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/schema/column_names.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/table/profile/naive_bayes.h"
#include "runtime/data/table/profile/profile.h"

enum { MOST_WHOLE = 20 }; /* more distinct whole numbers are quantities */

/* Names of labels, the most certain first. */
static const char *const label_names[] = { "label",    "labels",   "class",	"target",
					   "y",	       "outcome",  "species",	"diagnosis",
					   "survived", "response", "sentiment", "churn",
					   "category", "price",	   "saleprice", "sale price" };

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

/* True if the first column, not the last, has the classes: the others predict it well. */
static bool is_first(const struct profile *profile, size_t first, size_t last)
{
	const struct column_profile *columns = profile->columns;
	size_t word_columns = 0;
	double skill;

	if (!is_class(&columns[first]) || columns[first].missing)
		return false;
	for (size_t i = 0; i < profile->width; i++)
		word_columns += columns[i].kind == CELL_CATEGORY;
	if (word_columns == 1 && columns[last].kind == CELL_CATEGORY)
		return false;
	skill = naive_bayes_skill(profile, first);
	if (skill < 0.5)
		return false;
	return !is_class(&columns[last]) || columns[last].missing ||
	       skill > naive_bayes_skill(profile, last) + 0.1;
}

static int guess_label(struct profile *profile, struct error *err)
{
	size_t first = 0, last = profile->width, found = find_named(profile);

	if (found != SIZE_MAX) {
		profile->label = found;
		if (!profile->columns[found].mixed)
			profile->columns[found].reason = "guessed from its name";
		return 0;
	}
	while (first < profile->width && !can_be_label(&profile->columns[first]))
		first++;
	while (last > first && !can_be_label(&profile->columns[last - 1]))
		last--;
	if (first >= last)
		return error_set(err,
				 "'%s' has no column that looks like a label; choose one with "
				 "--label COLUMN",
				 profile->path);
	profile->label = last - 1;
	profile->columns[last - 1].reason =
		last == profile->width ? "last column" : "last usable column";
	if (first < last - 1 && is_first(profile, first, last - 1)) {
		profile->label = first;
		profile->columns[last - 1].reason = NULL;
		profile->columns[first].reason = "first column, best predicted by the others";
	}
	return 0;
}

int profile_find(const struct profile *profile, const char *wanted, size_t *column,
		 struct error *err)
{
	struct column_names names = { 0 };
	int status;

	for (size_t i = 0; i < profile->width; i++)
		column_names_add(&names, profile->columns[i].name);
	status = column_names_resolve(&names, profile->path, wanted, column, err);
	column_names_release(&names);
	return status;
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
		return error_set(err, "'%s' has a header but no data rows", profile->path);
	if (profile->width < 2)
		return error_set(
			err,
			"'%s' has only one column; training needs a label and at least one feature",
			profile->path);
	if ((wanted ? profile_find(profile, wanted, &profile->label, err)
		    : guess_label(profile, err)) < 0)
		return -1;
	label = &profile->columns[profile->label];
	if (label->mixed)
		return error_set(
			err,
			"'%s': the label, %s, has %s, such as '%s'; correct the values, or "
			"list markers of missing values in data.na_values",
			profile->path, column_show(label->name, profile->label).text, label->reason,
			label->odd);
	if (wanted)
		label->reason = "set with --label";
	if (profile_classifies(profile))
		count_unlabelled(profile);
	return 0;
}

/* Warnings about likely mistakes in the labels and columns of a table. */
#include "runtime/data/table/csv_notes.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/text/spelling.h"

static struct column_text show(const struct frame *frame, size_t column)
{
	return column_show(frame->columns[column].name, column);
}

/* Squared errors of targets such as 1 and 100000 are those of the largest. */
int csv_note_magnitudes(const struct frame *train, struct buf *notes, struct error *err)
{
	SCOPED(row_cursor_release)
	struct row_cursor rows = frame_cursor(train, train->numbers + FIELD_LABEL, err);
	double least = INFINITY, most = 0, mean = 0, squares = 0;

	for (double value; row_next(&rows, &value);) {
		if (value <= 0)
			return 0;
		least = fmin(least, value);
		most = fmax(most, value);
		value = log(value);
		mean += value / (double)train->count;
		squares += value * value / (double)train->count;
	}
	if (train->count >= 20 && squares - mean * mean > 1.5 * 1.5)
		buf_addf(notes,
			 "'%s': the target, %s, is heavily skewed (%g to %g); consider "
			 "log-transforming it\n",
			 train->path, show(train, frame_label(train)).text, least, most);
	return rows.status;
}

static void note_classes(const struct frame *train, const struct label_classes *classes,
			 struct buf *notes)
{
	size_t samples = train->count;

	if (!label_classes_many(classes->count, samples))
		return;
	buf_addf(notes,
		 "'%s': %s has %zu distinct labels in %zu samples, each treated as a class; check "
		 "data.label%s\n",
		 train->path, show(train, frame_label(train)).text, classes->count, samples,
		 classes->kind == LABEL_WORDS ? "" : ", or set data.task: regress");
}

/* "NA" may be Namibia, North America, or a missing label. */
static void note_absent(const struct frame *train, const struct label_classes *classes,
			struct buf *notes)
{
	static const char *const absent[] = { "na", "n/a", "none", "-" };

	for (size_t i = 0; classes->kind == LABEL_WORDS && i < classes->count; i++)
		for (size_t k = 0; k < ARRAY_SIZE(absent); k++)
			if (strcasecmp(classes->entries[i].text, absent[k]) == 0)
				buf_addf(notes,
					 "'%s': label '%s' in %s is treated as a class; if it "
					 "marks a missing label, leave the field empty\n",
					 train->path, classes->entries[i].text,
					 show(train, frame_label(train)).text);
}

static void note_last_class(const struct frame *train, size_t classes, struct buf *notes)
{
	const struct vocabulary *labels = &train->rows->strings[FIELD_LABEL];

	for (size_t i = 0; 5 * classes <= train->count && i < labels->count; i++) {
		const struct row_place *place = &train->rows->label_places[i];

		if (place->last && labels->words[i].times == 1)
			buf_addf(notes,
				 "'%s': class '%s' occurs only in the last row (line %zu); remove "
				 "that row if it is truncated, a footer or a total\n",
				 place->path, labels->words[i].text, place->line);
	}
}

/* Advises replacing the label that appears later, and says where it first occurs. */
static void add_replacement(const struct frame *train, const char *one, const char *other,
			    struct buf *notes)
{
	const struct vocabulary *labels = &train->rows->strings[FIELD_LABEL];
	uint32_t a = vocabulary_find(labels, one, strlen(one));
	uint32_t b = vocabulary_find(labels, other, strlen(other));
	const struct row_place *place;

	if (a == VOCABULARY_NONE || b == VOCABULARY_NONE)
		return;
	place = &train->rows->label_places[a > b ? a : b];
	buf_addf(notes, ": in that column, replace every '%s' with '%s'", a > b ? one : other,
		 a > b ? other : one);
	if (place->line && place->line != SIZE_MAX)
		buf_addf(notes, ", starting at line %zu of '%s'", place->line, place->path);
}

static void note_alike(const struct frame *train, const char *const *words, size_t count,
		       size_t column, struct buf *notes)
{
	const char *one, *other;

	if (!spelling_find_variants(words, count, &one, &other))
		return;
	buf_addf(notes,
		 "'%s': %s has both '%s' and '%s', which are treated as different "
		 "categories; to merge them, use one spelling throughout the file",
		 train->path, show(train, column).text, one, other);
	if (column == frame_label(train))
		add_replacement(train, one, other, notes);
	buf_addf(notes, "\n");
}

void csv_note_labels(const struct frame *train, const struct label_classes *classes,
		     const struct label_list *labels, bool declared, struct buf *notes)
{
	SCOPED_FREE char *where =
		xasprintf("'%s': %s", train->path, show(train, frame_label(train)).text);
	SCOPED_FREE const char **words = xcalloc(classes->count, sizeof(*words));

	if (!declared)
		note_classes(train, classes, notes);
	note_absent(train, classes, notes);
	note_last_class(train, classes->count, notes);
	label_classes_note(classes, labels->texts, labels->count, where, notes);
	for (size_t i = 0; i < classes->count; i++)
		words[i] = classes->entries[i].text;
	if (classes->kind == LABEL_WORDS)
		note_alike(train, words, classes->count, frame_label(train), notes);
}

void csv_note_categories(const struct frame *train, const struct schema_table *schema,
			 struct buf *notes)
{
	for (size_t i = 0; i < train->width; i++) {
		const struct vocabulary *found = &schema->categories[train->columns[i].slot];
		SCOPED_FREE const char **words = NULL;

		if (train->columns[i].kind != CELL_CATEGORY)
			continue;
		if (found->count > 20 && 2 * found->count > train->count)
			buf_addf(
				notes,
				"'%s': %s has %zu categories in %zu samples; consider moving it to "
				"data.text or data.omit\n",
				train->path, show(train, i).text, found->count, train->count);
		words = xcalloc(found->count, sizeof(*words));
		for (size_t k = 0; k < found->count; k++)
			words[k] = found->words[k].text;
		note_alike(train, words, found->count, i, notes);
	}
}

struct unknown {
	const char *first;
	size_t times;
};

static int find_unknown(struct unknown *unknown, const struct frame *test,
			const struct schema_table *schema, size_t slot, struct error *err)
{
	const struct vocabulary *found = &test->rows->strings[FIELD_CATEGORY + slot];
	SCOPED(row_cursor_release)
	struct row_cursor rows = frame_cursor(test, test->numbers + FIELD_CATEGORY + slot, err);
	bool any = false;
	SCOPED_FREE bool *is_unknown = xcalloc(found->count, sizeof(*is_unknown));

	for (size_t i = 0; i < found->count; i++)
		if (schema_table_category(schema, slot, found->words[i].text) == VOCABULARY_NONE)
			any = is_unknown[i] = true;
	for (double id; any && row_next(&rows, &id);)
		if (is_unknown[(uint32_t)id] && !unknown->times++)
			unknown->first = found->words[(uint32_t)id].text;
	return rows.status;
}

void csv_note_unseen_end(size_t columns, struct buf *notes)
{
	if (columns > 1)
		buf_addf(notes, ", and %zu more column%s some", columns - 1,
			 columns == 2 ? " has" : "s have");
	if (columns)
		buf_addf(notes, "; they are encoded as all zeros\n");
}

/* Notes words that only test data have: another spelling would be dropped silently. */
int csv_note_unknown(const struct frame *test, const struct schema_table *schema, struct buf *notes,
		     struct error *err)
{
	size_t columns = 0;

	for (size_t c = 0; c < test->width; c++) {
		size_t slot = test->columns[c].slot;
		struct unknown unknown = { 0 };

		if (test->columns[c].kind != CELL_CATEGORY)
			continue;
		if (find_unknown(&unknown, test, schema, slot, err) < 0)
			return -1;
		if (unknown.times && columns++ == 0)
			buf_addf(notes,
				 "'%s': %s has unseen categories in %zu of %zu samples, such as "
				 "'%s'",
				 test->path, show(test, c).text, unknown.times, test->count,
				 unknown.first);
	}
	csv_note_unseen_end(columns, notes);
	return 0;
}

enum { LEAST_SAMPLES = 20 }; /* a quantity may have that few distinct values by chance */

/* Returns 1 for distinct whole numbers without many gaps, in any order: gaps are samples that were
 * dropped or held out. Otherwise returns 0 or -1. */
static int is_numbering(const struct frame *train, size_t slot, double mean, struct error *err)
{
	SCOPED(row_cursor_release) struct row_cursor rows = frame_cursor(train, slot, err);
	size_t span = 2 * train->count, count = 0;
	SCOPED_FREE uint64_t *seen = xcalloc(2 * span / 64 + 1, sizeof(*seen));
	double least = INFINITY, most = -INFINITY, first = 0;

	for (double x; row_next(&rows, &x); count++) {
		size_t bit;

		x = isnan(x) ? mean : x;
		first = count ? first : x;
		least = fmin(least, x);
		most = fmax(most, x);
		if (!isfinite(x) || x != floor(x) || most - least >= (double)span)
			return 0;
		bit = (size_t)(x - first + (double)span);
		if (row_is_member(seen, bit))
			return 0;
		seen[bit / 64] |= (uint64_t)1 << bit % 64;
	}
	return rows.status < 0 ? -1 : 1;
}

int csv_note_row_numbers(const struct frame *train, const struct schema_table *schema,
			 struct buf *notes, struct error *err)
{
	for (size_t i = 0; train->count >= LEAST_SAMPLES && i < train->width; i++) {
		const struct column *column = &train->columns[i];
		int found = column->kind == CELL_NUMBER
				    ? is_numbering(train, column->slot,
						   schema->scaling[column->slot].missing, err)
				    : 0;

		if (found < 0)
			return -1;
		if (!found)
			continue;
		buf_addf(notes, "'%s': %s looks like a row number; to ignore it, set data.omit: ",
			 train->path, show(train, i).text);
		if (column_has_name(column))
			buf_addf(notes, "%s\n", column->name);
		else
			buf_addf(notes, "%zu\n", i + 1);
	}
	return 0;
}

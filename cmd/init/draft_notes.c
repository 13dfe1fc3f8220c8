/* Reports the columns of a table as init reads them, and values that may be misread. */
#include <math.h>
#include <string.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/unicode.h"
#include "lib/base/utf8.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/schema/label.h"
#include "runtime/data/table/profile/profile.h"
#include "runtime/data/text/vocabulary.h"

enum { EXAMPLE_WIDTH = 40, LISTED = 5, SHOWN_COLUMNS = 20 };

struct example {
	char text[4 * EXAMPLE_WIDTH + 4];
};

/* Shortens a value to `width` terminal columns, and masks its control characters. */
static struct example clip_value(const char *value, size_t width)
{
	SCOPED_FREE char *text = xstrdup(value);
	struct example out = { "" };
	size_t length = 0;
	uint32_t code;

	utf8_mask_controls(text);
	for (size_t end = 0; text[end]; length = end) {
		end += utf8_next((const unsigned char *)text + end, strnlen(text + end, 4), &code);
		if (end + sizeof("...") > sizeof(out.text) || unicode_width(text, end) > width)
			break;
	}
	memcpy(out.text, text, length);
	memcpy(out.text + length, "...", text[length] ? 3 : 0);
	return out;
}

void draft_list_omitted(struct draft *draft, const struct profile *profile, size_t group)
{
	draft->omitted = json_array_new();
	for (size_t i = 0; i < profile->width; i++) {
		const struct column_profile *column = &profile->columns[i];
		struct json *entry;

		if (column->kind != CELL_OMITTED || i == profile->label)
			continue;
		entry = json_add_object(draft->omitted, NULL);
		json_add_text(entry, "name", column->name);
		json_add_count(entry, "number", i + 1);
		json_add_text(entry, "reason",
			      i == group ? "used only to keep groups together in the split"
					 : column->reason);
		json_add_text(entry, "example",
			      column->example ? clip_value(column->example, EXAMPLE_WIDTH).text
					      : NULL);
	}
}

static void show_column(struct table *table, const struct profile *profile, size_t at, size_t group)
{
	static const char *const kinds[] = { [CELL_NUMBER] = "number",
					     [CELL_CATEGORY] = "category",
					     [CELL_TEXT] = "text",
					     [CELL_OMITTED] = "left out" };
	const struct column_profile *column = &profile->columns[at];
	struct example example = clip_value(column->example ? column->example : "", 20);

	if (column->name && column->name[0])
		table_add(table, "%s", clip_value(column->name, 20).text);
	else
		table_add(table, "%zu", at + 1);
	table_add(table, "%s",
		  at == profile->label ? "label"
		  : at == group	       ? "group"
				       : kinds[column->kind]);
	table_add(table, "%zu", column->missing);
	if (column->kind == CELL_OMITTED && at != profile->label && at != group)
		table_add(table, "%s%s(%s)", example.text, example.text[0] ? " " : "",
			  column->reason);
	else
		table_add(table, "%s", example.text);
}

/* A wide table shows its label, its first features, and the first columns that are left out. */
void draft_show_columns(struct draft *draft, const struct profile *profile, size_t group)
{
	SCOPED(table_release) struct table table = { .align = "llrl", .indent = 2, .width = 80 };
	size_t hidden[2] = { 0 }, shown[2] = { 0 }; /* features, and columns that are left out */

	table_head(&table, (const char *const[]){ "column", "type", "missing", "example", NULL });
	for (size_t at = 0; at < profile->width; at++) {
		bool omitted = profile->columns[at].kind == CELL_OMITTED;

		if (at == profile->label || profile->width <= SHOWN_COLUMNS ||
		    shown[omitted]++ < SHOWN_COLUMNS / 2)
			show_column(&table, profile, at, group);
		else
			hidden[omitted]++;
	}
	table_print(&table, &draft->columns);
	if (hidden[false] + hidden[true])
		buf_addf(&draft->columns, "  and %zu more: %zu used, %zu left out\n",
			 hidden[false] + hidden[true], hidden[false], hidden[true]);
}

int draft_refuse_omitted(const struct draft *draft, const struct profile *profile,
			 struct error *err)
{
	size_t count = json_size(draft->omitted);
	SCOPED_BUF struct buf list = { 0 };

	for (size_t i = 0; i < count && i < LISTED; i++) {
		const struct json *entry = json_at(draft->omitted, i);
		const char *example = json_get_text(entry, "example");
		size_t number = json_get_count(entry, "number", 1);

		buf_addf(&list, "%s%s (%s", i ? ", " : "",
			 column_show(json_get_text(entry, "name"), number - 1).text,
			 json_get_text(entry, "reason"));
		buf_addf(&list, example ? ", e.g. '%s')" : ")", example);
	}
	if (count > LISTED)
		buf_addf(&list, " and %zu more", count - LISTED);
	error_set(err,
		  "'%s' has no usable feature columns for the label, %s; left out: %s; to use a "
		  "column anyway, list it in data.categorical or data.text",
		  profile->path,
		  column_show(profile->columns[profile->label].name, profile->label).text,
		  buf_text(&list));
	return -1;
}

/* True if the column is parsed as numbers, or is the label. */
static bool has_na_values(const struct profile *profile, size_t column)
{
	return profile->columns[column].kind == CELL_NUMBER || column == profile->label;
}

/* Appends a column to a list in a message, which has `listed` of them so far. */
static void list_column(struct buf *list, size_t listed, const struct profile *profile, size_t at)
{
	if (listed < LISTED)
		buf_addf(list, "%s%s", listed ? ", " : "",
			 column_show(profile->columns[at].name, at).text);
	else if (listed == LISTED)
		buf_addf(list, " and others");
}

/* Returns the number of cells with the marker in a column, and lists the first lines. */
static size_t find_marker(const struct profile *profile, size_t at, const char *marker,
			  struct buf *lines)
{
	size_t times = 0;

	for (size_t i = 0; i < profile->count; i++) {
		const struct record *record = &profile->records[i];

		if (strcmp(record->fields[at], marker) == 0 && times++ < LISTED && record->line)
			buf_addf(lines, "%s %zu", lines->length ? "," : "", record->line);
	}
	return times;
}

static void note_marker(struct draft *draft, const struct profile *profile, const char *marker)
{
	size_t times = 0, listed = 0;
	SCOPED_BUF struct buf list = { 0 }, lines = { 0 };

	for (size_t at = 0; at < profile->width; at++) {
		size_t before = times;

		if (has_na_values(profile, at) && profile->columns[at].missing)
			times += find_marker(profile, at, marker, &lines);
		if (times > before)
			list_column(&list, listed++, profile, at);
	}
	if (!times)
		return;
	buf_addf(&draft->notes, "'%s': treating '%s' in %s as a missing value (", draft->path,
		 clip_value(marker, EXAMPLE_WIDTH).text, buf_text(&list));
	if (times <= LISTED && lines.length && !profile->sampled && draft->shards.count <= 1)
		buf_addf(&draft->notes, "line%s%s", times == 1 ? "" : "s", lines.data);
	else
		buf_addf(&draft->notes, "%zu time%s", times, times == 1 ? "" : "s");
	buf_addf(&draft->notes, "); see data.na_values\n");
}

/* True for a quantity that is one-hot encoded only because of some words. */
static bool is_mostly_numeric(const struct profile *profile, size_t at)
{
	const struct column_profile *column = &profile->columns[at];

	return column->kind == CELL_CATEGORY && at != profile->label && !column->reason &&
	       column->words && column->numbers > column->words && column->distinct > 20;
}

/* Warns once about all columns that pass a test. */
static void note_all(struct draft *draft, const struct profile *profile,
		     bool (*test)(const struct profile *profile, size_t at), const char *problem,
		     const char *remedy)
{
	SCOPED_BUF struct buf list = { 0 };

	for (size_t at = 0, listed = 0; at < profile->width && listed <= LISTED; at++)
		if (test(profile, at))
			list_column(&list, listed++, profile, at);
	if (list.length)
		buf_addf(&draft->notes, "'%s': %s %s; %s\n", draft->path, problem, list.data,
			 remedy);
}

static bool has_sentinel(const struct profile *profile, size_t at, double sentinel)
{
	const struct column_profile *column = &profile->columns[at];

	return column->kind == CELL_NUMBER && column->sentinels && column->sentinel == sentinel;
}

/* Warns once for all columns that have the sentinel of column `first`. */
static void note_sentinel(struct draft *draft, const struct profile *profile, size_t first)
{
	double sentinel = profile->columns[first].sentinel;
	size_t times = 0, listed = 0;
	SCOPED_BUF struct buf list = { 0 };

	for (size_t at = 0; at < profile->width; at++) {
		if (!has_sentinel(profile, at, sentinel))
			continue;
		if (at < first)
			return;
		times += profile->columns[at].sentinels;
		list_column(&list, listed++, profile, at);
	}
	buf_addf(&draft->notes,
		 "'%s': %.10g in %s lies apart from the other values (%zu time%s); if it means "
		 "'missing', add --force --set data.na_values=%.10g\n",
		 draft->path, sentinel, buf_text(&list), times, times == 1 ? "" : "s", sentinel);
}

/* Random samples between known ones are easier to predict than future ones. */
static void note_dates(struct draft *draft, const struct profile *profile)
{
	const struct column_profile *first = &profile->columns[0];

	if (draft->test || draft_given(draft, "data.test") || profile->label == 0 ||
	    2 * first->dates <= profile->count || profile_is_time(first) ||
	    10 * first->distinct < 9 * profile_sampled(profile))
		return;
	buf_addf(&draft->notes,
		 "'%s': %s contains dates, but the test split is random; for forecasting, "
		 "put the latest rows in data.test\n",
		 draft->path, column_show(first->name, 0).text);
}

/* Counts the class of a label, unless it is missing. Among numbers, "1" and "1.0" are one class. */
static uint32_t count_class(struct vocabulary *classes, const struct profile *profile,
			    const char *label)
{
	const struct column_profile *column = &profile->columns[profile->label];
	SCOPED_FREE char *name = NULL;

	if (label_missing(label) || numeral_is_na(label, &profile->rules) ||
	    (!column->words && isnan(profile_number(profile, label))))
		return VOCABULARY_NONE;
	name = column->words || column->codes || column->strings
		       ? xstrdup(label)
		       : xasprintf("%.15g", profile_number(profile, label));
	return vocabulary_add(classes, name, strlen(name));
}

/* Single rows are expected in a sample, and among small classes. The last row has its own warning.
 */
static void note_single_rows(struct draft *draft, const struct profile *profile)
{
	SCOPED(vocabulary_release) struct vocabulary classes = { 0 };
	SCOPED_BUF struct buf list = { 0 };
	uint32_t last = VOCABULARY_NONE;
	size_t count = 0;

	if (profile->sampled || !profile_classifies(profile))
		return;
	for (size_t i = 0; i < profile->count; i++)
		last = count_class(&classes, profile, profile->records[i].fields[profile->label]);
	for (size_t i = 0; i < classes.count; i++)
		if (classes.words[i].times == 1 && i != last && count++ < LISTED)
			buf_addf(&list, "%s'%s'", list.length ? ", " : "",
				 clip_value(classes.words[i].text, EXAMPLE_WIDTH).text);
	if (count > LISTED)
		buf_addf(&list, " and %zu more", count - LISTED);
	if (count && 5 * classes.count <= profile->count)
		buf_addf(&draft->notes, "'%s': only one row has %s %s; check %s for typos\n",
			 draft->path, count == 1 ? "the class" : "each of the classes", list.data,
			 column_show(profile->columns[profile->label].name, profile->label).text);
}

void draft_note_columns(struct draft *draft, const struct profile *profile)
{
	for (size_t i = profile->na_given; i < profile->rules.na_count; i++)
		note_marker(draft, profile, profile->na[i]);
	for (size_t at = 0; at < profile->width; at++)
		if (has_sentinel(profile, at, profile->columns[at].sentinel))
			note_sentinel(draft, profile, at);
	note_all(draft, profile, is_mostly_numeric, "words among the numbers make categories of",
		 "to read numbers, list the words in data.na_values");
	note_all(draft, profile, profile_leaks, "the label is determined by",
		 "if that is a leak, add it to data.omit");
	note_single_rows(draft, profile);
	note_dates(draft, profile);
}

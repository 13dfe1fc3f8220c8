/* Detects the lines above the samples of a table: titles, column names, units. */
#include "runtime/data/table/syntax/header.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/words.h"
#include "runtime/data/text/numeral.h"

enum { FEW_ROWS = 4, LONG_SERIES = 8, MANY_ROWS = 20 };

/* Records to compare. */
struct view {
	const struct record *records;
	size_t count, width;
	bool *numeric; /* [width]: most cells below the first record are numbers */
	bool modern;   /* data.version is at least 4 */
};

/* Kinds of cells in one record. */
struct cell_counts {
	size_t missing, numbers, words;
};

/* NAN: not a number. */
static double cell_value(const char *cell)
{
	struct error ignored;
	double value;

	return numeral_read(&value, cell, DECIMAL_POINT, &ignored) == 0 ||
			       numeral_read(&value, cell, DECIMAL_COMMA, &ignored) == 0
		       ? value
		       : NAN;
}

static bool is_number(const char *cell)
{
	return !isnan(cell_value(cell));
}

static void count_cell(struct cell_counts *counts, const char *cell)
{
	if (numeral_missing(cell))
		counts->missing++;
	else if (is_number(cell))
		counts->numbers++;
	else
		counts->words++;
}

static struct cell_counts count_cells(const struct record *record)
{
	struct cell_counts counts = { 0 };

	for (size_t c = 0; c < record->count; c++)
		count_cell(&counts, record->fields[c]);
	return counts;
}

/* Counts in numeric columns alone. */
static struct cell_counts count_numeric(const struct view *view, size_t i)
{
	struct cell_counts counts = { 0 };

	for (size_t c = 0; c < view->width && c < view->records[i].count; c++)
		if (view->numeric[c])
			count_cell(&counts, view->records[i].fields[c]);
	return counts;
}

size_t header_width(const struct record *records, size_t count)
{
	size_t width = 0, most = 0;

	for (size_t i = 0; i < count; i++) {
		size_t same = 0;

		for (size_t k = 0; k < count; k++)
			same += records[k].count == records[i].count;
		if (same > most) {
			most = same;
			width = records[i].count;
		}
	}
	return width;
}

static void find_numeric(struct view *view)
{
	for (size_t c = 0; c < view->width; c++) {
		struct cell_counts counts = { 0 };

		for (size_t i = 1; i < view->count; i++)
			if (view->records[i].count == view->width)
				count_cell(&counts, view->records[i].fields[c]);
		view->numeric[c] = counts.numbers > counts.words;
	}
}

/* A title is a single text, or words in fewer columns than the samples have. Names may lack one:
 * that of the first column, as R writes row names, or that of an empty last one. */
static bool is_title(const struct view *view, const struct record *record)
{
	struct cell_counts counts = count_cells(record);

	if (view->modern && strcmp(record->fields[0], "TOA5") == 0) /* Campbell data loggers */
		return true;
	if (counts.numbers > 0 || view->width < 2)
		return false;
	if (record->count == view->width)
		return counts.words <= 1 && counts.missing > 0;
	return record->count + 1 != view->width || record->count < 2 || counts.missing > 0;
}

static bool is_named(const struct record *record, const char *const *named, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		if (is_number(named[i]))
			continue;
		for (size_t c = 0; c < record->count; c++)
			if (strcasecmp(record->fields[c], named[i]) == 0)
				return true;
	}
	return false;
}

/* "0,1,2": pandas' default column names, possibly after an index. */
static bool counts_columns(const struct record *record)
{
	size_t first = !record->fields[0][0];
	char number[24];

	for (size_t c = first; c < record->count; c++) {
		snprintf(number, sizeof(number), "%zu", c - first);
		if (strcmp(record->fields[c], number) != 0)
			return false;
	}
	return record->count - first > 1;
}

bool header_same(const struct record *a, const struct record *b)
{
	return words_equal(a->fields, a->count, b->fields, b->count);
}

/* True if field `c` of record `at` occurs again below it; `copies`: not counting copies of the
 * whole record. */
static bool cell_recurs(const struct view *view, size_t at, size_t c, bool copies)
{
	const struct record *record = &view->records[at];

	for (size_t i = at + 1; i < view->count; i++)
		if (c < view->records[i].count &&
		    strcmp(view->records[i].fields[c], record->fields[c]) == 0 &&
		    !(copies && header_same(&view->records[i], record)))
			return true;
	return false;
}

/* True if a word of record `at` occurs again below it in the same column. Concatenated files repeat
 * their header, so copies of a record with words above numbers do not count. */
static bool recurs(const struct view *view, size_t at)
{
	const struct record *record = &view->records[at];
	bool copies = view->modern && count_numeric(view, at).words > 0;

	for (size_t c = 0; c < view->width && c < record->count; c++)
		if (!view->numeric[c] && !numeral_missing(record->fields[c]) &&
		    cell_recurs(view, at, c, copies))
			return true;
	return false;
}

/* Integers such as years may be column names if other names are words. */
static bool has_years(const struct view *view, size_t at)
{
	const struct record *record = &view->records[at];

	for (size_t c = 0; c < view->width && c < record->count; c++) {
		const char *cell = record->fields[c];

		if (view->numeric[c] && is_number(cell) &&
		    (strlen(cell) != 4 || strspn(cell, "0123456789") != 4 ||
		     (strncmp(cell, "19", 2) != 0 && strncmp(cell, "20", 2) != 0)))
			return false;
	}
	return true;
}

/* The numbers of one record, from left to right. */
struct series {
	size_t count;
	bool monotonic, regular; /* strictly monotonic; evenly spaced */
	double first, step;
};

static struct series find_series(const struct record *record)
{
	struct series series = { .monotonic = true, .regular = true };
	double last = 0;

	for (size_t c = 0; c < record->count; c++) {
		double value = cell_value(record->fields[c]), step = value - last;

		if (isnan(value))
			continue;
		if (series.count == 0)
			series.first = value;
		if (series.count == 1)
			series.step = step;
		if (series.count++ > 0) {
			series.monotonic &= step * series.step > 0;
			series.regular &= fabs(step - series.step) <= 1e-6 * fabs(step);
		}
		last = value;
	}
	return series;
}

/* True if the number in record `at` is far outside the range of those below it, or is an integer
 * above fractions. */
static bool is_outlier(const struct view *view, size_t at, size_t c)
{
	double value = cell_value(view->records[at].fields[c]), low = INFINITY, high = -INFINITY;
	size_t numbers = 0, fractions = 0;

	for (size_t i = at + 1; i < view->count; i++) {
		const struct record *record = &view->records[i];
		double below = c < record->count ? cell_value(record->fields[c]) : NAN;

		if (isnan(below) || header_same(record, &view->records[at]))
			continue;
		low = fmin(low, below);
		high = fmax(high, below);
		numbers++;
		fractions += below != floor(below);
	}
	if (isnan(value) || numbers < FEW_ROWS)
		return false;
	return value < low - (high - low) || value > high + (high - low) ||
	       (!strpbrk(view->records[at].fields[c], ".,") && 10 * fractions >= 9 * numbers);
}

/* True if at least half of the values below record `at` in column `c` repeat an earlier one. */
static bool has_categories(const struct view *view, size_t at, size_t c)
{
	size_t repeats = 0;

	for (size_t i = at + 1; i < view->count; i++)
		for (size_t k = at + 1; k < i && c < view->records[i].count; k++)
			if (c < view->records[k].count &&
			    strcmp(view->records[i].fields[c], view->records[k].fields[c]) == 0) {
				repeats++;
				break;
			}
	return 2 * repeats >= view->count - at - 1;
}

/* True if record `at` has a word above numbers, or above a few categories that exclude it. */
static bool has_odd_word(const struct view *view, size_t at)
{
	const struct record *record = &view->records[at];

	for (size_t c = 0; c < view->width && c < record->count; c++)
		if (!numeral_missing(record->fields[c]) && !is_number(record->fields[c]) &&
		    (view->numeric[c] || has_categories(view, at, c)))
			return true;
	return false;
}

/* A name may also be a value of its column, as "spam" is. True if record `at` has no numbers, and
 * at least as many of its words are out of place as recur; more, if none is above numbers. */
static bool has_recurring_names(const struct view *view, size_t at, const char **doubt)
{
	const struct record *record = &view->records[at];
	size_t numeric = 0, odd = 0, recurring = 0;

	if (!view->modern || count_cells(record).numbers > 0)
		return false;
	for (size_t c = 0; c < view->width && c < record->count; c++) {
		if (numeral_missing(record->fields[c]))
			continue;
		if (cell_recurs(view, at, c, true))
			recurring++;
		else if (view->numeric[c])
			numeric++;
		else
			odd += has_categories(view, at, c);
	}
	if (numeric < 2)
		*doubt = "some of its values appear in no later row";
	return numeric > 1 || numeric + odd + (numeric > 0) > recurring;
}

/* True if the numbers of record `at` are an axis, such as wavelengths or times, and not data. */
static bool is_axis(const struct view *view, size_t at)
{
	const struct record *record = &view->records[at];
	struct series series = find_series(record);
	size_t outliers = 0;

	if (series.count == 0 || !series.monotonic || at + FEW_ROWS >= view->count)
		return false;
	for (size_t c = 0; c < record->count; c++)
		outliers += is_outlier(view, at, c);
	if (series.count >= LONG_SERIES && !find_series(record + 1).monotonic &&
	    !find_series(record + 2).monotonic)
		return series.regular || 2 * outliers > series.count || has_odd_word(view, at);
	if (series.count < 2 || !has_odd_word(view, at))
		return series.count > 2 && series.regular && outliers == series.count;
	return 2 * outliers > series.count ||
	       (series.count > 2 && series.regular && series.first == 0 && series.step == 1);
}

/* True if the cell is a number with this unit, which is set if it is still unknown. */
static bool has_unit(const char *cell, struct numeral_unit *unit)
{
	struct error ignored;
	double value;

	return numeral_cell(&value, cell, &(struct numeral_rules){ 0 }, unit, &ignored) == 0 &&
	       !isnan(value);
}

/* Returns the first column in which most rows below `at` have numbers with one unit, such as $5;
 * view->width if there is none. */
static size_t find_unit(const struct view *view, size_t at, struct numeral_unit *unit)
{
	for (size_t c = 0; c < view->width && c < view->records[at].count; c++) {
		size_t same = 0;

		*unit = (struct numeral_unit){ 0 };
		for (size_t i = at + 1; i < view->count; i++)
			same += c < view->records[i].count &&
				has_unit(view->records[i].fields[c], unit);
		if (2 * same >= view->count - at && !numeral_missing(view->records[at].fields[c]))
			return c;
	}
	return view->width;
}

/* True if record `at` has the column names. *doubt: why that may be wrong. */
static bool has_names(const struct view *view, size_t at, const char **doubt)
{
	const struct record *record = &view->records[at];
	struct cell_counts counts = count_numeric(view, at);
	struct numeral_unit unit;
	size_t column;

	if (counts_columns(record)) {
		bool fractions = view->count > at + 1;

		for (size_t i = at + 1; i < view->count && record->count == 2; i++)
			fractions = fractions && strpbrk(view->records[i].fields[0], ".,");
		if (record->fields[0][0])
			*doubt = "it numbers the columns from 0, as pandas does";
		return record->count > 2 || fractions;
	}
	if (recurs(view, at))
		return has_recurring_names(view, at, doubt);
	if (view->modern && is_axis(view, at)) {
		*doubt = "its numbers are in order and differ from those below";
		return true;
	}
	if (counts.words > 0) {
		if (counts.numbers > 0)
			*doubt = "it has only text and years above numeric columns";
		return counts.numbers == 0 || has_years(view, at);
	}
	if (count_cells(record).numbers > 0)
		return false;
	if (view->modern && (column = find_unit(view, at, &unit)) < view->width)
		return !has_unit(record->fields[column], &unit);
	if (view->count > at + 1)
		*doubt = "none of its values appears in later rows";
	return true;
}

/* Units or a second line of names: only words, above at least two numeric columns; or a single
 * unit. */
static bool is_more(const struct view *view, size_t at)
{
	const struct record *record = &view->records[at];
	struct cell_counts counts = count_numeric(view, at);

	return at + 1 < view->count && record->count == view->width && counts.numbers == 0 &&
	       (counts.words > 1 ||
		(counts.words == 1 && count_cells(record).missing + 1 == view->width)) &&
	       !recurs(view, at);
}

/* True for the second header row of a survey export. It has no numbers, and either SurveyMonkey's
 * captions, which identify it even above a single row, or only words that no later row has. */
static bool is_subheader(const struct view *view, size_t at)
{
	const struct record *record = &view->records[at];
	size_t captions = 0, odd = 0, recurring = 0, numeric = 0;

	if (at + 1 >= view->count || record->count != view->width || header_has_numbers(record))
		return false;
	for (size_t c = 0; c < view->width; c++) {
		const char *cell = record->fields[c];

		numeric += view->numeric[c];
		if (numeral_missing(cell))
			continue;
		if (cell_recurs(view, at, c, true)) {
			recurring++;
			continue;
		}
		captions +=
			strcmp(cell, "Response") == 0 || strcmp(cell, "Open-Ended Response") == 0;
		odd += view->numeric[c] || has_categories(view, at, c);
	}
	return captions + !record->fields[0][0] >= 2 ||
	       (at + MANY_ROWS < view->count && !recurring && odd >= (numeric ? 2 : 4));
}

bool header_has_numbers(const struct record *record)
{
	return count_cells(record).numbers > 0;
}

bool header_has_words(const struct record *record)
{
	return count_cells(record).words > 0;
}

bool header_is_numeric(const struct record *records, size_t count, size_t column)
{
	struct cell_counts counts = { 0 };

	for (size_t i = 0; i < count; i++)
		if (column < records[i].count)
			count_cell(&counts, records[i].fields[column]);
	return counts.numbers > counts.words;
}

/* If most rows lack their last fields, the header looks like a title. */
static void widen(struct header *header, const struct view *view, size_t at, bool spaces)
{
	const struct record *names = &view->records[at];
	bool found = header->names < header->samples, full = false;
	size_t width = names->count;

	while (width > view->width && !names->fields[width - 1][0])
		width--;
	for (size_t i = at + 1; i < view->count; i++)
		full = full || view->records[i].count == names->count;
	if (names->count <= view->width || (found && !header->doubt) ||
	    !(full || (!found && !spaces)))
		return;
	*header = (struct header){ .width = full ? names->count : width,
				   .names = at,
				   .samples = at + 1 };
}

struct header header_find(const struct record *records, size_t count,
			  const struct header_hints *hints)
{
	struct view view = { .records = records,
			     .count = count,
			     .width = header_width(records, count),
			     .modern = hints->version >= 4 };
	struct header header = { .width = view.width };
	size_t at = 0;

	view.numeric = xcalloc(view.width, sizeof(*view.numeric));
	find_numeric(&view);
	while (at + 1 < count && is_title(&view, &records[at]))
		at++;
	header.names = header.samples = at;
	if (is_named(&records[at], hints->named, hints->count) ||
	    has_names(&view, at, &header.doubt)) {
		header.samples = at + 1;
		while (is_more(&view, header.samples))
			if (count_cells(&records[header.samples++]).missing <
			    count_cells(&records[header.names]).missing)
				header.names = header.samples - 1;
		header.samples += hints->version >= 5 && is_subheader(&view, header.samples);
	} else {
		header.doubt = NULL;
	}
	if (view.modern && at > 0)
		widen(&header, &view, at - 1, hints->spaces);
	free(view.numeric);
	return header;
}

/* Profile of a table: the kind of each column, found in its values, before training. */
#include "runtime/data/table/profile.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "runtime/data/table/dialect.h"
#include "runtime/data/table/header.h"
#include "runtime/data/table/label.h"
#include "runtime/data/text/numeral.h"
#include "runtime/data/text/spelling.h"
#include "runtime/data/text/text_file.h"
#include "runtime/data/text/vocabulary.h"

enum { AHEAD = 100, SAMPLED = 10000 };

void profile_release(struct profile *profile)
{
	for (size_t i = 0; i < profile->count; i++)
		free(profile->records[i].fields);
	free(profile->records);
	free(profile->columns);
	buf_release(&profile->text);
	*profile = (struct profile){ 0 };
}

size_t profile_sampled(const struct profile *profile)
{
	return profile->count < SAMPLED ? profile->count : SAMPLED;
}

/* One record of each of as many equal parts, as files may be sorted by label; at a random place in
 * it, as they may be periodic. */
static size_t sampled_record(const struct profile *profile, size_t sample)
{
	size_t sampled = profile_sampled(profile), start = sample * profile->count / sampled;
	size_t length = (sample + 1) * profile->count / sampled - start;

	return start + (sample * 2654435761u >> 16) % length;
}

const char *profile_cell(const struct profile *profile, size_t sample, size_t column)
{
	return profile->records[sampled_record(profile, sample)].fields[column];
}

static int read_records(struct profile *profile, struct error *err)
{
	struct record_reader reader = { .next = profile->text.data };
	const char *next;
	int got;

	reader.end = profile->text.data + profile->text.length;
	if (dialect_told(reader.next, &next, &reader.delimiter)) {
		reader.next += next - reader.next;
		reader.next_line = 1;
	} else {
		reader.delimiter = dialect_delimiter(reader.next, reader.end, false);
	}
	profile->delimiter = reader.delimiter;
	while ((got = record_next(&reader, err)) > 0) {
		struct record record = { .count = reader.count, .line = reader.line };

		record.fields = xcalloc(record.count, sizeof(*record.fields));
		memcpy(record.fields, reader.fields, record.count * sizeof(*record.fields));
		profile->records = xgrow(profile->records, profile->count, sizeof(record));
		profile->records[profile->count++] = record;
	}
	if (got < 0)
		error_prefix(err, "%s:%zu", profile->path, reader.line);
	record_release(&reader);
	return got;
}

/* Keeps the records of the table's width that are below the column names. */
static void keep_samples(struct profile *profile, size_t first)
{
	size_t kept = 0;

	for (size_t i = 0; i < profile->count; i++) {
		struct record *record = &profile->records[i];

		if (i >= first && record->count == profile->width) {
			profile->records[kept++] = *record;
			continue;
		}
		profile->uneven += i >= first;
		free(record->fields);
	}
	profile->count = kept;
}

static void name_columns(struct profile *profile, const struct header *header)
{
	const struct record *names = &profile->records[header->names];
	size_t shift = names->count < profile->width; /* R leaves out the name of row names */

	if (header->names == header->samples)
		return;
	for (size_t i = 0; i < profile->width; i++) {
		struct column_profile *column = &profile->columns[i];

		column->name =
			i < shift || i - shift >= names->count ? "" : names->fields[i - shift];
		column->nameless = !column->name[0] || strncmp(column->name, "Unnamed: ", 9) == 0;
	}
}

/* NAN: not a number. */
static double read_number(const char *cell)
{
	struct error ignored;
	double value;

	return numeral_read(&value, cell, DECIMAL_POINT, &ignored) == 0 ||
			       numeral_read(&value, cell, DECIMAL_COMMA, &ignored) == 0
		       ? value
		       : NAN;
}

static void count_value(struct column_profile *column, const char *cell, size_t line)
{
	double value = read_number(cell);

	if (numeral_missing(cell)) {
		column->missing++;
	} else if (!isnan(value)) {
		column->numbers++;
		column->codes = column->codes || label_is_code(cell);
		column->whole = column->whole && value == floor(value);
	} else {
		column->dates += numeral_is_date(cell);
		if (column->words++ == 0) {
			column->odd = cell;
			column->odd_line = line;
		}
	}
}

/* Statistics of the sample that tell text, categories and identifiers apart. */
struct spread {
	size_t present;
	double words;	 /* in a value, on average */
	bool counts;	 /* the numbers count the records */
	double greatest; /* number */
};

static struct spread find_spread(struct profile *profile, size_t at)
{
	struct column_profile *column = &profile->columns[at];
	struct spread spread = { .counts = column->words == 0 && column->missing == 0 };
	struct vocabulary values = { 0 };
	size_t sampled = profile_sampled(profile), words = 0;
	double first = read_number(profile->records[0].fields[at]);

	for (size_t i = 0; i < sampled; i++) {
		const char *cell = profile_cell(profile, i, at);
		double number = read_number(cell);

		spread.counts = spread.counts && (first == 0 || first == 1) &&
				number == first + (double)sampled_record(profile, i);
		spread.greatest = fmax(spread.greatest, number);
		if (numeral_missing(cell))
			continue;
		vocabulary_add(&values, cell, strlen(cell));
		spread.present++;
		for (const char *c = cell; *c; c++)
			words += *c != ' ' && (c[1] == ' ' || !c[1]);
	}
	column->distinct = values.count;
	spread.words = (double)words / (double)(spread.present ? spread.present : 1);
	vocabulary_release(&values);
	return spread;
}

static bool names_identifier(const char *name)
{
	static const char *const names[] = { "id",  "index", "rownames", "row number", "row id",
					     "uid", "uuid",  "key",	 "no.",	       "nr" };
	size_t length = name ? strlen(name) : 0;

	for (size_t i = 0; length && i < ARRAY_SIZE(names); i++)
		if (suggest_same(name, names[i]))
			return true;
	/* "customer_id", "PassengerId", "orderID" */
	return length > 2 && (strcmp(name + length - 2, "Id") == 0 ||
			      (strcmp(name + length - 2, "ID") == 0 &&
			       !isupper((unsigned char)name[length - 3])) ||
			      (strcmp(name + length - 2, "id") == 0 &&
			       !isalnum((unsigned char)name[length - 3])));
}

/* "patient", "Patient ID", "subject_no" */
static bool names_person(const char *name)
{
	static const char *const names[] = { "patient",	   "subject", "participant", "person",
					     "proband",	   "donor",   "individual",  "animal",
					     "mouse",	   "subj",    "volunteer",   "speaker",
					     "respondent", "pupil",   "student",     "customer",
					     "household" };
	static const char *const endings[] = { "",    "id",   "_id",	 "_no",	  "_no.",
					       "_nr", "_key", "_number", "_code", "_name" };

	for (size_t i = 0; name && i < ARRAY_SIZE(names); i++)
		for (size_t k = 0; k < ARRAY_SIZE(endings); k++) {
			char *whole = xasprintf("%s%s", names[i], endings[k]);
			bool same = suggest_same(name, whole);

			free(whole);
			if (same)
				return true;
		}
	return false;
}

static enum cell_kind omit(struct column_profile *column, const char *reason)
{
	column->reason = reason;
	return CELL_OMITTED;
}

static enum cell_kind number_kind(struct column_profile *column, size_t at,
				  const struct spread *spread)
{
	bool distinct = 10 * column->distinct >= 9 * spread->present && spread->present >= 5;

	if (spread->counts && spread->present >= 5)
		return omit(column, "row number");
	if (distinct && names_identifier(column->name))
		return omit(column, "unique ID");
	if (distinct && !column->name && at == 0 && column->whole && spread->present >= 50 &&
	    (column->distinct == spread->present ||
	     spread->greatest > 10 * (double)spread->present))
		return omit(column, "unique ID");
	return CELL_NUMBER;
}

static enum cell_kind word_kind(struct column_profile *column, const struct spread *spread)
{
	size_t distinct = column->distinct, present = spread->present;
	bool many =
		(distinct > 20 && 5 * distinct > present) || (distinct == present && present >= 8);

	if (distinct > 20 && 2 * column->dates > column->words)
		return omit(column, "dates");
	if (many && column->numbers > column->words)
		return omit(column, "mixed numbers and text");
	if (!many)
		return CELL_CATEGORY;
	if (spread->words >= 2)
		return CELL_TEXT;
	return 2 * distinct > present ? omit(column, "nearly all values unique") : CELL_CATEGORY;
}

static void find_kind(struct profile *profile, size_t at)
{
	struct column_profile *column = &profile->columns[at];
	struct spread spread;

	column->whole = true;
	for (size_t i = 0; i < profile->count; i++) {
		const char *cell = profile->records[i].fields[at];

		count_value(column, cell, profile->records[i].line);
		profile->decimals[numeral_decimal(cell)]++;
	}
	spread = find_spread(profile, at);
	column->nameless = column->nameless && (at == 0 || spread.present == 0);
	column->person = spread.present >= 10 && column->distinct > 2 &&
			 column->distinct < spread.present && names_person(column->name);
	if (column->nameless)
		column->kind = omit(column, "unnamed");
	else if (50 * (column->numbers + column->words) < profile->count)
		column->kind = omit(column, "mostly missing");
	else if (column->person)
		column->kind = omit(column, "subject ID");
	else
		column->kind = column->words ? word_kind(column, &spread)
					     : number_kind(column, at, &spread);
}

int profile_read(struct profile *profile, const char *path, struct error *err)
{
	struct header header;

	profile->path = path;
	if (text_file_read(&profile->text, path, err) < 0)
		return -1;
	spelling_compose(&profile->text);
	if (read_records(profile, err) < 0)
		return -1;
	if (profile->count == 0)
		return 0;
	header = header_find(profile->records, profile->count < AHEAD ? profile->count : AHEAD,
			     NULL, 0);
	profile->width = header.width;
	profile->columns = xcalloc(profile->width, sizeof(*profile->columns));
	name_columns(profile, &header);
	keep_samples(profile, header.samples);
	for (size_t i = 0; profile->count && i < profile->width; i++)
		find_kind(profile, i);
	return 0;
}

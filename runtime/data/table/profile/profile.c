/* Reads a table, or a sample of it, and infers the kind of each column from its values. */
#include "runtime/data/table/profile/profile.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "runtime/data/table/syntax/table_sample.h"
#include "runtime/data/table/syntax/typed_table.h"
#include "runtime/data/text/vocabulary.h"

enum { SAMPLED = 10000, MAX_UNITS = 8 };

void profile_release(struct profile *profile)
{
	for (size_t i = 0; i < profile->slice_count; i++)
		table_slice_release(&profile->slices[i]);
	free(profile->slices);
	records_free(profile->records, profile->count);
	free(profile->columns);
	column_names_release(&profile->names);
	table_reader_close(profile->reader);
	*profile = (struct profile){ 0 };
}

size_t profile_sampled(const struct profile *profile)
{
	return profile->count < SAMPLED ? profile->count : SAMPLED;
}

/* Takes one record from each of as many equal parts, because files may be sorted by label, and from
 * a random position, because they may be periodic. */
const char *profile_cell(const struct profile *profile, size_t sample, size_t column)
{
	size_t sampled = profile_sampled(profile), start = sample * profile->count / sampled;
	size_t length = (sample + 1) * profile->count / sampled - start;

	return profile->records[start + (sample * 2654435761u >> 16) % length].fields[column];
}

/* `places` [width] has the index of each of the profile's columns in the slice's file. */
static int read_slice(struct profile *profile, struct table_reader *reader,
		      struct table_slice *slice, const size_t *places, struct error *err)
{
	static char absent[] = "";
	struct record record;
	int got;

	while ((got = table_slice_next(slice, &record, err)) != 0) {
		char **fields;

		if (got < 0 && !slice->invalid)
			return -1;
		profile->uneven += got < 0;
		if (got < 0)
			continue;
		fields = xcalloc(profile->width, sizeof(*fields));
		for (size_t i = 0; i < profile->width; i++)
			fields[i] = places[i] < record.count ? record.fields[places[i]] : absent;
		record = (struct record){ fields, profile->width,
					  reader == profile->reader ? record.line : 0 };
		ARRAY_APPEND(profile->records, profile->count, record);
	}
	profile->uneven += slice->events[TABLE_SHORT].count;
	table_reader_count(reader, slice);
	return 0;
}

/* Later files may have their columns in another order. Returns SIZE_MAX for an absent column. */
static size_t find_place(const struct profile *profile, const struct table_layout *layout,
			 size_t column)
{
	const char *name = profile->columns[column].name;

	if (!name || !layout->names ||
	    (column < layout->width && strcmp(name, layout->names[column]) == 0))
		return column;
	for (size_t i = 0; i < layout->width; i++)
		if (strcmp(name, layout->names[i]) == 0)
			return i;
	return SIZE_MAX;
}

static int read_records(struct profile *profile, struct table_reader *reader, struct error *err)
{
	size_t *places = xcalloc(profile->width, sizeof(*places)), before = profile->count;
	int got = 1;

	for (size_t i = 0; i < profile->width; i++)
		places[i] = find_place(profile, table_reader_layout(reader), i);
	while (got > 0) {
		struct table_slice *slice;

		profile->slices = xgrow(profile->slices, profile->slice_count, sizeof(*slice));
		slice = &profile->slices[profile->slice_count++];
		*slice = (struct table_slice){ 0 };
		got = table_reader_next(reader, slice, 1, err);
		if (got > 0 && read_slice(profile, reader, slice, places, err) < 0)
			got = -1;
	}
	profile->sampled = profile->sampled || table_reader_progress(reader).sampled;
	profile->rows +=
		fmax(table_reader_progress(reader).rows, (double)(profile->count - before));
	free(places);
	return got;
}

int profile_read(struct profile *profile, const char *path, const struct table_params *params,
		 size_t bytes, struct error *err)
{
	const struct opt_texts *na = &params->na_values;
	const struct table_layout *layout;

	profile->path = path;
	profile->rules.decimal = (enum decimal)params->decimal;
	for (size_t i = 0; i < na->count && i < NUMERAL_MAX_NA; i++)
		profile->na[i] = na->values[i];
	if (numeral_set_na(&profile->rules, profile->na, na->count, err) < 0 ||
	    table_reader_open_sample(&profile->reader, path, params, bytes, NULL, err) < 0)
		return -1;
	profile->na_given = na->count;
	layout = table_reader_layout(profile->reader);
	profile->width = layout->width;
	profile->delimiter = layout->delimiter;
	profile->columns = xcalloc(profile->width, sizeof(*profile->columns));
	for (size_t i = 0; layout->names && i < profile->width; i++) {
		profile->columns[i].name = layout->names[i];
		profile->columns[i].strings = typed_table_is_string(layout, i);
		profile->columns[i].categories = typed_table_is_category(layout, i);
		profile->columns[i].nameless = table_layout_is_nameless(layout, i) &&
					       (i == 0 || table_layout_is_empty(layout, i));
	}
	for (size_t i = 0; i < profile->width; i++)
		column_names_add(&profile->names, profile->columns[i].name);
	return read_records(profile, profile->reader, err);
}

int profile_read_files(struct profile *profile, const struct opt_texts *paths,
		       const struct table_params *params, struct error *err)
{
	SCOPED(table_sample_release) struct table_sample sample = { 0 };
	int status = table_sample_choose(&sample, paths, PROFILE_SAMPLE_BYTES, err);

	if (status == 0)
		status = profile_read(profile, paths->values[0], params, sample.bytes, err);
	for (size_t i = 1; i < sample.files.count && status == 0; i++) {
		struct table_reader *reader;

		status = table_reader_open_sample(&reader, sample.files.values[i], params,
						  sample.bytes, NULL, err);
		if (status == 0)
			status = read_records(profile, reader, err);
		table_reader_close(reader);
	}
	profile->sampled = profile->sampled || sample.files.count < paths->count;
	profile->rows *= sample.scale;
	return status;
}

/* Statistics of the subsample that tell text, categories and identifiers apart. */
struct spread {
	size_t present;
	double words; /* in a value, on average */
	bool counts;  /* the numbers count the records */
	size_t units; /* distinct texts around the numbers, if they have several units */
};

/* Chinese and Japanese characters, whose UTF-8 starts with 0xe3 to 0xe9, count as half a word. */
static double count_words(const char *cell)
{
	double words = 0;

	for (const unsigned char *c = (const unsigned char *)cell; *c; c++)
		words += *c >= 0xe3 && *c <= 0xe9 ? 0.5 : *c != ' ' && (c[1] == ' ' || !c[1]);
	return words;
}

static size_t count_units(const struct profile *profile, size_t at)
{
	SCOPED(vocabulary_release) struct vocabulary units = { 0 };

	for (size_t i = 0; i < profile_sampled(profile); i++) {
		const char *cell = profile_cell(profile, i, at);

		cell += strcspn(cell, "0123456789");
		cell += strspn(cell, "0123456789., ");
		vocabulary_add(&units, cell, strlen(cell));
	}
	return units.count;
}

/* In a sample of a file, the numbers only have to rise after its first piece. */
static bool counts_rows(const struct profile *profile, size_t at)
{
	double previous = profile_number(profile, profile->records[0].fields[at]);

	if (previous != 0 && previous != 1)
		return false;
	for (size_t i = 1; i < profile->count; i++) {
		double number = profile_number(profile, profile->records[i].fields[at]);

		if (profile->records[i].line ? number != previous + 1 : !(number > previous))
			return false;
		previous = number;
	}
	return true;
}

static struct spread find_spread(struct profile *profile, size_t at)
{
	struct column_profile *column = &profile->columns[at];
	struct spread spread = { .counts = counts_rows(profile, at) };
	SCOPED(vocabulary_release) struct vocabulary values = { 0 }, numbers = { 0 };

	for (size_t i = 0; i < profile_sampled(profile); i++) {
		const char *cell = profile_cell(profile, i, at);
		double number = column->words ? 0 : profile_number(profile, cell);

		if (isnan(number) || (numeral_missing(cell) && strcasecmp(cell, "none") != 0))
			continue;
		column->example = column->example ? column->example : cell;
		vocabulary_add(&values, cell, strlen(cell));
		if (column->strings)
			vocabulary_add(&numbers, (const char *)&number, sizeof(number));
		spread.present++;
		spread.words += count_words(cell);
	}
	column->distinct = values.count;
	column->merges = column->strings && numbers.count < values.count;
	spread.words /= (double)(spread.present ? spread.present : 1);
	spread.units = column->other_units ? count_units(profile, at) : 1;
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
			char whole[32];

			stpcpy(stpcpy(whole, names[i]), endings[k]);
			if (suggest_same(name, whole))
				return true;
		}
	return false;
}

bool profile_name_has(const struct column_profile *column, const char *const *words)
{
	SCOPED_BUF struct buf name = { 0 }; /* "SalePrice_2" becomes " sale price 2 " */

	buf_add(&name, " ", 1);
	for (const char *at = column->name; at && *at; at++) {
		if (isupper((unsigned char)*at) && at > column->name &&
		    islower((unsigned char)at[-1]))
			buf_add(&name, " ", 1);
		buf_addf(&name, "%c", ispunct((unsigned char)*at) ? ' ' : suggest_fold(*at));
	}
	buf_add(&name, " ", 1);
	for (; *words; words++)
		for (const char *at = name.data; (at = strstr(at, *words)); at++)
			if (at[-1] == ' ' && at[strlen(*words)] == ' ')
				return true;
	return false;
}

/* True for dates as spreadsheet serial numbers, as YYYYMMDD, or as Unix times. */
static bool has_numeric_dates(const struct column_profile *column)
{
	static const char *const words[] = { "date",	"datetime", "timestamp", "day",
					     "dob",	"born",	    "birthdate", "birthday",
					     "created", "updated",  "datum",	 "fecha",
					     NULL };
	static const double ranges[][2] = { { 10000, 60000 },
					    { 19000101, 21001231 },
					    { 5e8, 3e9 } };

	for (size_t i = 0; !column->unit.text[0] && i < ARRAY_SIZE(ranges); i++)
		if (column->lowest >= ranges[i][0] && column->highest <= ranges[i][1])
			return profile_name_has(column, words) &&
			       !profile_name_has(column,
						 (const char *const[]){ "per", "to date", NULL });
	return false;
}

static enum cell_kind omit(struct column_profile *column, const char *reason)
{
	column->reason = reason;
	return CELL_OMITTED;
}

static enum cell_kind omit_mixed(struct column_profile *column, const char *reason)
{
	column->example = column->odd;
	column->mixed = true;
	return omit(column, reason);
}

static enum cell_kind number_kind(struct column_profile *column, size_t at,
				  const struct spread *spread)
{
	bool distinct = 10 * column->distinct >= 9 * spread->present && spread->present >= 5;
	bool few = column->distinct <= 20 || 5 * column->distinct <= spread->present;

	if (spread->counts && spread->present >= 5)
		return omit(column, "row number");
	if (column->distinct > 20 && has_numeric_dates(column)) {
		column->dates = column->numbers;
		return omit(column, "dates");
	}
	if (distinct && names_identifier(column->name))
		return omit(column, "unique ID");
	if (distinct && !column->name && at == 0 && column->whole && spread->present >= 50 &&
	    (column->distinct == spread->present || column->highest > 10 * (double)spread->present))
		return omit(column, "unique ID");
	if (column->categories)
		return few || 2 * column->distinct <= spread->present
			       ? CELL_CATEGORY
			       : omit(column, "too many categories");
	if (column->strings && column->whole && !column->unit.text[0])
		return few ? CELL_CATEGORY : omit(column, "strings of digits with too many values");
	if (column->strings && !column->unit.text[0] &&
	    (column->distinct <= 20 || (few && column->merges)))
		return CELL_CATEGORY;
	/* Leading zeros show that these are codes, such as postcodes. */
	return column->codes && 5 * column->distinct <= spread->present ? CELL_CATEGORY
									: CELL_NUMBER;
}

bool profile_is_time(const struct column_profile *column)
{
	const char *word = column->odd;

	return word && strchr(word, ':') && !word[strspn(word, "0123456789:.,")];
}

static bool is_numeric_code(const char *word) /* such as an IP address */
{
	return strlen(word) > 6 && !word[strspn(word, "0123456789-./: ")];
}

/* `sampled`: the file may have far more distinct values than the sample. */
static enum cell_kind word_kind(struct column_profile *column, const struct spread *spread,
				bool sampled)
{
	size_t distinct = column->distinct, present = spread->present;
	bool many =
		(distinct > 20 && 5 * distinct > present) || (distinct == present && present >= 8);

	if ((many || distinct > 20) && 2 * column->dates > column->words + column->numbers)
		return omit(column, profile_is_time(column) ? "times or durations" : "dates");
	if (!many && distinct <= 20)
		return CELL_CATEGORY;
	if (2 * column->other_units > column->words && spread->units <= MAX_UNITS)
		return omit_mixed(column, "mixed units");
	if (column->numbers > (many ? 1 : 20) * column->words)
		return omit_mixed(column, "mixed numbers and text");
	if (!many)
		return CELL_CATEGORY;
	if (spread->words >= 2)
		return CELL_TEXT;
	column->unspaced = !names_identifier(column->name) && !is_numeric_code(column->odd);
	if (2 * distinct > present)
		return omit(column, is_numeric_code(column->odd) ? "unique ID"
								 : "nearly all values unique");
	return sampled ? omit(column, "too many categories") : CELL_CATEGORY;
}

static void find_kind(struct profile *profile, size_t at)
{
	struct column_profile *column = &profile->columns[at];
	struct spread spread = find_spread(profile, at);

	column->person = spread.present >= 10 && column->distinct > 2 &&
			 column->distinct < spread.present && names_person(column->name);
	if (column->nameless)
		column->kind = omit(column, "unnamed");
	else if (50 * (column->numbers + column->words) < profile->count)
		column->kind = omit(column, column->example ? "mostly missing" : "empty");
	else if (column->person)
		column->kind = omit(column, "subject ID");
	else
		column->kind = column->words ? word_kind(column, &spread, profile->sampled)
					     : number_kind(column, at, &spread);
}

void profile_columns(struct profile *profile)
{
	profile_count_values(profile);
	for (size_t i = 0; profile->count && i < profile->width; i++)
		find_kind(profile, i);
}

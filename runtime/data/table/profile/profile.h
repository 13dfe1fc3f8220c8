/* Infers the column types and the label column of a table from its values. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_PROFILE_PROFILE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_PROFILE_PROFILE_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/schema/column.h"
#include "runtime/data/schema/column_names.h"
#include "runtime/data/table/syntax/record.h"
#include "runtime/data/text/numeral.h"

struct error;
struct table_params;
struct opt_texts;
struct table_reader;
struct table_slice;

enum { PROFILE_SAMPLE_BYTES = 8 << 20 }; /* larger files are sampled */

struct column_profile {
	const char *name;		/* NULL: the file has no header */
	enum cell_kind kind;		/* CELL_TEXT if most values have several words */
	const char *reason;		/* why the column is omitted or was chosen as the label */
	const char *example;		/* a value, which shows the reason if possible */
	bool nameless;			/* unnamed; the CSV format omits it automatically */
	size_t missing, numbers, words; /* counts of missing, numeric and other values */
	size_t distinct;		/* distinct values in the subsample */
	size_t dates;			/* words that are dates or times */
	size_t other_units;		/* words that are numbers in another unit */
	struct numeral_unit unit;	/* of the numbers */
	size_t decimals[3];		/* evidence by enum decimal; AUTO: ambiguous commas */
	double lowest, highest;		/* number */
	bool mixed;			/* omitted because of words or other units among numbers */
	bool unspaced;			/* omitted as unique, but may be text without spaces */
	bool person;			/* a repeating subject ID, such as a patient's */
	bool strings;			/* the file declares the values to be strings */
	bool categories;		/* the file declares them to be categories */
	bool merges;			/* some of its distinct strings are the same number */
	bool codes;			/* has numbers with leading zeros or over 15 digits */
	bool whole;			/* all numbers are integers */
	const char *odd;		/* first word */
	double sentinel;		/* a number that seems to mean "missing" */
	size_t sentinels;		/* its count; 0: there is none */
};

/* Zeroed is valid and empty. */
struct profile {
	const char *path; /* borrowed */
	struct table_reader *reader;
	struct table_slice *slices; /* [slice_count] storage for the records */
	size_t slice_count;
	struct record *records; /* [count] data rows, all of equal width */
	size_t count, width;
	size_t uneven; /* records that were too short or too long */
	bool sampled;  /* the records are only part of the file */
	double rows;   /* in the whole file; an estimate if sampled */
	char delimiter;
	struct numeral_rules rules;
	size_t na_given;
	char *na[NUMERAL_MAX_NA];	/* [rules.na_count] the given ones, then those detected */
	struct column_profile *columns; /* [width] */
	struct column_names names;
	size_t classes; /* 1-based column whose values cannot be detected na_values; 0: none */
	size_t label;	/* label column; set by profile_choose_label */
};

/* Reads the records of a file, or about `bytes` of them. Borrows `params`. Text without a delimiter
 * has width 1. */
int profile_read(struct profile *profile, const char *path, const struct table_params *params,
		 size_t bytes, struct error *err);
/* Like profile_read, for a sample of all `paths`, with the columns of the first. Borrows them. */
int profile_read_files(struct profile *profile, const struct opt_texts *paths,
		       const struct table_params *params, struct error *err);
/* Finds the kind of each column, and the markers of missing values. */
void profile_columns(struct profile *profile);
/* Returns the size of the subsample, drawn from all records, that most statistics use. */
size_t profile_sampled(const struct profile *profile);
const char *profile_cell(const struct profile *profile, size_t sample, size_t column);
/* Returns the value of a cell in any unit, or NAN if it is missing or not a number. */
double profile_number(const struct profile *profile, const char *cell);
/* Counts the missing, numeric and other values of all columns. Adds to the na_values the words that
 * seem to mark missing values in a numeric column. */
void profile_count_values(struct profile *profile);
/* Adds a cell to the na_values, unless it is there already or cannot be written in a recipe. */
void profile_add_na(struct profile *profile, char *cell);
bool profile_is_time(const struct column_profile *column); /* such as 9:30, without a date */
/* True if the column's name contains one of the NULL-terminated lower-case words or phrases. */
bool profile_name_has(const struct column_profile *column, const char *const *words);
/* Chooses the label column and sets its reason. `wanted` is a name or 1-based number; NULL guesses
 * the column. */
int profile_choose_label(struct profile *profile, const char *wanted, struct error *err);
/* Fills out[most] with the likeliest labels other than the chosen one. Returns their number. */
size_t profile_other_labels(const struct profile *profile, size_t *out, size_t most);
/* True if the column alone gives the label of nearly every row. */
bool profile_leaks(const struct profile *profile, size_t column);
bool profile_classifies(const struct profile *profile); /* false: regression */
void profile_release(struct profile *profile);

#endif

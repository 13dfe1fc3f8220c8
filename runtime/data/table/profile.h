/* Infers the column types and the label column of a table from its values. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_PROFILE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_PROFILE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "runtime/data/table/cells.h"
#include "runtime/data/table/record.h"

struct error;

struct column_profile {
	const char *name;		/* NULL: the file has no header */
	enum cell_kind kind;		/* CELL_TEXT if most values have several words */
	const char *reason;		/* why the column is omitted or was chosen as the label */
	bool nameless;			/* unnamed; the CSV format omits it automatically */
	size_t missing, numbers, words; /* counts of missing, numeric and other values */
	size_t distinct;		/* distinct values in the sampled records */
	size_t dates;			/* non-numeric values that are dates */
	bool person;			/* a repeating subject ID, such as a patient's */
	bool codes;			/* has numbers with leading zeros or over 15 digits */
	bool whole;			/* all numbers are integers */
	const char *odd;		/* first non-numeric value of a mostly numeric column */
	size_t odd_line;
};

/* Zeroed is valid and empty. */
struct profile {
	const char *path; /* borrowed */
	struct buf text;
	struct record *records; /* [count] data rows, all of equal width */
	size_t count, width;
	size_t uneven; /* skipped records of a different width */
	char delimiter;
	size_t decimals[3];		/* counts of numbers by enum decimal */
	struct column_profile *columns; /* [width] */
	size_t label;			/* label column; set by profile_choose_label */
};

/* Reads a whole file. Text without a delimiter has width 1; an empty file has width 0. */
int profile_read(struct profile *profile, const char *path, struct error *err);
/* Returns the size of the subsample, drawn from the whole file, that most statistics use. */
size_t profile_sampled(const struct profile *profile);
const char *profile_cell(const struct profile *profile, size_t sample, size_t column);
/* Chooses the label column and sets its reason. `wanted` is a name or 1-based number; NULL guesses
 * the column. */
int profile_choose_label(struct profile *profile, const char *wanted, struct error *err);
bool profile_classifies(const struct profile *profile); /* false: regression */
void profile_release(struct profile *profile);

#endif

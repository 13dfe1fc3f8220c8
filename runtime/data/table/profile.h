/* Profile of a table: the kind of each column, found in its values, before training. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_PROFILE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_PROFILE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "runtime/data/table/cells.h"
#include "runtime/data/table/record.h"

struct error;

struct column_profile {
	const char *name;		/* NULL: the file has no column names */
	enum cell_kind kind;		/* CELL_TEXT: several words in most values */
	const char *reason;		/* why the column is omitted, or is the label */
	bool nameless;			/* the format omits it by itself */
	size_t missing, numbers, words; /* values of all records */
	size_t distinct;		/* values of the sampled records */
	size_t dates;			/* words that are dates */
	bool person;			/* has several records of one patient or the like */
	bool codes;			/* has numbers with leading zeros or over 15 digits */
	bool whole;			/* all numbers are */
	const char *odd; /* the first word, if most values are numbers, and its line */
	size_t odd_line;
};

/* Zeroed is valid and empty. */
struct profile {
	const char *path; /* borrowed */
	struct buf text;
	struct record *records; /* [count], of equal width, without the column names */
	size_t count, width;
	size_t uneven; /* records of another width, which are left out */
	char delimiter;
	size_t decimals[3];		/* numbers that show each separator, by enum decimal */
	struct column_profile *columns; /* [width] */
	size_t label;			/* its index; set by profile_choose_label */
};

/* Reads a whole file. Text without a delimiter has the width 1, an empty file 0. */
int profile_read(struct profile *profile, const char *path, struct error *err);
/* A limited number of records, from all parts of the file, is enough for most statistics. */
size_t profile_sampled(const struct profile *profile);
const char *profile_cell(const struct profile *profile, size_t sample, size_t column);
/* Chooses the label, and gives its reason: the column `wanted`, by name or number from 1, or else
 * (NULL) the most probable one. */
int profile_choose_label(struct profile *profile, const char *wanted, struct error *err);
bool profile_classifies(const struct profile *profile); /* false: the label is a quantity */
void profile_release(struct profile *profile);

#endif

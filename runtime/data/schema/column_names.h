/* Finds the columns of a table by name. A name matches exactly or, failing that, with other case or
 * word separators, as "Region A" matches region_a. */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_COLUMN_NAMES_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_COLUMN_NAMES_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/text/vocabulary.h"

struct error;

/* Zeroed is valid and empty. */
struct column_names {
	struct column_name {
		const char *text; /* borrowed; NULL: the column has no name */
		size_t previous;  /* column with the same folded name; SIZE_MAX: none */
		bool claimed;
	} * columns; /* [count] */
	size_t count;
	struct vocabulary folded; /* the names after suggest_fold */
	size_t *last;		  /* [folded.count] last column with each of them */
};

void column_names_add(struct column_names *names, const char *name); /* adds the next column */
/* Returns the first column that matches, or SIZE_MAX. */
size_t column_names_find(const struct column_names *names, const char *name);
/* Like column_names_find, but returns each column only once, so that duplicates match in order. */
size_t column_names_claim(struct column_names *names, const char *name);
/* True if no other column matches the name of this one, which must have a name. */
bool column_names_is_unique(const struct column_names *names, size_t column);
/* Returns the name that is closest to a mistyped one, or NULL. */
const char *column_names_suggest(const struct column_names *names, const char *name);
/* Finds the column of the file `path` that a user means: by name, or else by 1-based number. */
int column_names_resolve(const struct column_names *names, const char *path, const char *wanted,
			 size_t *column, struct error *err);
/* Like column_names_resolve, but also accepts a range such as "4-9", unless that is a name. Sets
 * the first and last column. */
int column_names_range(const struct column_names *names, const char *path, const char *wanted,
		       size_t range[2], struct error *err);
/* Sets an ERROR_NO_COLUMN. Returns -1. */
int column_names_refuse(const char *path, const char *wanted, struct error *err);
void column_names_release(struct column_names *names);

#endif

/* Detects the lines above the data of a table: titles, column names and units. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_HEADER_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_HEADER_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/table/syntax/record.h"

/* Positions of the header and the data among the first records. */
struct header {
	size_t width;	   /* number of columns */
	size_t names;	   /* index of the header record; equal to `samples` if none */
	size_t samples;	   /* index of the first data record */
	const char *doubt; /* basis of an uncertain guess; NULL: certain */
};

struct header_hints {
	const char *const *named; /* [count] the recipe's column names: such a record is not data */
	size_t count;
	size_t version; /* data.version */
	bool spaces;	/* blanks separate the fields, so that a title has many */
};

/* Finds the header by comparing the first records with later ones. */
struct header header_find(const struct record *records, size_t count,
			  const struct header_hints *hints);
/* Returns the most frequent number of fields. */
size_t header_width(const struct record *records, size_t count);
/* True if most values of the column are numbers. */
bool header_is_numeric(const struct record *records, size_t count, size_t column);
bool header_has_words(const struct record *record); /* any field is text, and not missing */
bool header_same(const struct record *a, const struct record *b);

/* True if any field is a number. */
bool header_has_numbers(const struct record *record);

#endif

/* Detects the lines above the data of a table: titles, column names and units. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_HEADER_H
#define DSTRAIN_RUNTIME_DATA_TABLE_HEADER_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/table/record.h"

/* Positions of the header and the data among the first records. */
struct header {
	size_t width;	   /* number of columns */
	size_t names;	   /* index of the header record; equal to `samples` if none */
	size_t samples;	   /* index of the first data record */
	const char *doubt; /* basis of an uncertain guess; NULL: certain */
};

/* Finds the header by comparing the first records with later ones. `named` lists column names that
 * the recipe uses: a record that contains one of them is not data. */
struct header header_find(const struct record *records, size_t count, const char *const *named,
			  size_t named_count);

/* True if any field is a number. */
bool header_has_numbers(const struct record *record);

#endif

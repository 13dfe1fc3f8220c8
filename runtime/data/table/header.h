/* Detects the lines above the samples of a table: titles, column names, units. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_HEADER_H
#define DSTRAIN_RUNTIME_DATA_TABLE_HEADER_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/table/record.h"

/* Places of the names and samples among the first records. */
struct header {
	size_t width;	   /* number of columns */
	size_t names;	   /* record with the column names; `samples`: none */
	size_t samples;	   /* the first sample */
	const char *doubt; /* reason why this may be wrong; NULL: certain */
};

/* Compares the first records with the following ones. `named` are column names used by the recipe:
 * a record that contains one is not a sample. */
struct header header_find(const struct record *records, size_t count, const char *const *named,
			  size_t named_count);

/* True if any field is a number. */
bool header_has_numbers(const struct record *record);

#endif

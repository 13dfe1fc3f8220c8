/* The keys of a recipe for reading a table. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_PARAMS_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TABLE_PARAMS_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"

struct schema_table;

enum table_header { HEADER_AUTO, HEADER_YES, HEADER_NO };
enum table_quote { QUOTE_NO, QUOTE_DOUBLE, QUOTE_SINGLE };
enum table_missing { MISSING_ERROR, MISSING_MEAN, MISSING_DROP };

struct table_params {
	char *label, *group;	/* empty or NULL: the last column, and no group split */
	char *id;		/* NULL: the rows have no identifier */
	int header, missing;	/* enum table_header, table_missing */
	int delimiter, decimal; /* index into dialect_names, and enum decimal */
	int quote;		/* enum table_quote */
	struct opt_texts categorical, text, omit, na_values, fields;
	size_t version; /* 1: match columns by position, header on line 1, parse as float */

	/* Not options. */
	bool unlabelled; /* `label` names the group column, and all targets are 0 */
	const struct schema_table *train; /* of the first training file, when reading others */
	bool of_chats;			  /* the recipe lacks data.header and data.quote */
};

/* Returns the table keys within the params of a table format. */
const struct table_params *csv_table_params(const void *params);

#endif

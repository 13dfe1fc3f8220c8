/* Columns, vocabularies and scaling of a table, as the schema of a trained model has them. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SCHEMA_TABLE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SCHEMA_TABLE_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/table/cells.h"
#include "runtime/data/text/numeral.h"

struct column;
struct error;
struct frame_params;
struct json;
struct record;

/* A column that the model reads, or the label. */
struct schema_column {
	char *name;   /* owned; NULL: known by its place */
	size_t place; /* in the training file, from 0; SIZE_MAX: unknown */
	enum cell_kind kind;
	size_t slot;	     /* as in struct column */
	signed char percent; /* likewise */
};

/* Zeroed is valid and empty. */
struct schema_table {
	struct schema_column *columns; /* [count]; the label is the last */
	size_t count;
	size_t width; /* columns of the training file; 0: unknown */
	size_t numbers, words;
	double *missing;       /* [numbers] replacement; NAN: none */
	double *shift, *scale; /* [numbers] */
	enum cell_kind *kinds; /* [words] */
	struct cells_code code;
	struct vocabulary labels; /* names of the classes; empty: regression */
	enum decimal decimal;
};

/* `params`: the recipe's, for models whose schema lacks the text columns. */
int schema_table_read(struct schema_table *out, const struct json *schema,
		      const struct frame_params *params, struct error *err);
/* True if `names` has every column that the model reads. False for a table without names. */
bool schema_table_fits(const struct schema_table *table, const struct record *names);
/* True if the text is a class, or for regression a number. */
bool schema_table_has_label(const struct schema_table *table, const char *text);
/* Sets kind and slot of columns[width] by their names, or by their places if they have none.
 * *labelled: the label is among them; it is omitted. */
int schema_table_match(const struct schema_table *table, const char *path, struct column *columns,
		       size_t width, bool *labelled, struct error *err);
void schema_table_release(struct schema_table *table);

#endif

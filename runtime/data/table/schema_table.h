/* The columns, vocabularies and scaling of a table, parsed from a trained model's schema. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SCHEMA_TABLE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SCHEMA_TABLE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"
#include "runtime/data/table/cells.h"
#include "runtime/data/table/dialect.h"
#include "runtime/data/text/numeral.h"

struct column;
struct error;
struct frame_params;
struct json;
struct record;

/* A feature column or the label column. */
struct schema_column {
	char *name;   /* owned; NULL: identified by position */
	size_t place; /* 0-based position in the training file; SIZE_MAX: unknown */
	enum cell_kind kind;
	size_t slot; /* as in struct column */
	struct numeral_unit unit;
};

/* Zeroed is valid and empty. */
struct schema_table {
	struct schema_column *columns; /* [count]; the label is the last */
	size_t count;
	size_t width; /* column count of the training file; 0: unknown */
	size_t numbers;
	double *missing;       /* [numbers] imputed values; NAN: none */
	double *shift, *scale; /* [numbers] */
	struct cells_code code;
	struct vocabulary labels; /* class names; empty: regression */
	struct table_dialect dialect;
	struct opt_texts na_values;
	struct numeral_rules rules; /* the reader of a file sets their decimal separator */
};

/* Parses a schema. `params` come from the recipe and supply the text columns if the schema lacks
 * them. */
int schema_table_read(struct schema_table *out, const struct json *schema,
		      const struct frame_params *params, struct error *err);
/* True if `header` names every feature column. False if the model has no column names.
 */
bool schema_table_fits(const struct schema_table *table, const struct record *header);
/* True if `text` is a valid label: a known class, or a number for regression. */
bool schema_table_has_label(const struct schema_table *table, const char *text);
/* Sets the kind and slot of columns[width], matching by name, or by position if they have no names.
 * If the label column is present, omits it and sets *labelled. */
int schema_table_match(const struct schema_table *table, const char *path, struct column *columns,
		       size_t width, bool *labelled, struct error *err);
void schema_table_release(struct schema_table *table);

#endif

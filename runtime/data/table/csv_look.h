/* Detects the layout of a table of inference inputs from its first lines. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_CSV_LOOK_H
#define DSTRAIN_RUNTIME_DATA_TABLE_CSV_LOOK_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/text/numeral.h"

struct buf;
struct column;
struct error;
struct frame_params;
struct schema_table;

struct csv_form {
	char delimiter;		/* as in struct record_reader */
	char **names;		/* [width], owned; NULL: no header */
	struct column *columns; /* [width], owned */
	size_t width;
	size_t start, lines; /* byte offset of the first sample, and lines before it */
	bool labelled;	     /* the label column is present */
};

/* Detects the layout. The recipe's options for the training files apply if this table looks like
 * them. */
int csv_look(struct csv_form *out, const struct buf *text, const struct schema_table *table,
	     const struct frame_params *params, const char *name, struct error *err);
/* Detects the decimal separator in `text`, which starts with a sample; DECIMAL_AUTO if unclear. */
enum decimal csv_look_decimal(const struct csv_form *form, const struct buf *text, bool plain);
void csv_form_release(struct csv_form *form);

#endif

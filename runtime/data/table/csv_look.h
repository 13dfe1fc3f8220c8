/* Finds the form of a new table for a trained model from its first lines. */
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
	char **names;		/* [width], owned; NULL: the table has none */
	struct column *columns; /* [width], owned */
	size_t width;
	size_t start, lines; /* the samples begin there; lines before that */
	bool labelled;	     /* has the column of the label */
};

/* The recipe's options on the training files hold for the new table if it is alike. */
int csv_look(struct csv_form *out, const struct buf *text, const struct schema_table *table,
	     const struct frame_params *params, const char *name, struct error *err);
/* Decimal separator of the first numbers of `text`, which begins with a sample; AUTO: unclear. */
enum decimal csv_look_decimal(const struct csv_form *form, const struct buf *text, bool plain);
void csv_form_release(struct csv_form *form);

#endif

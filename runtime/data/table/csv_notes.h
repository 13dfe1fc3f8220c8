/* Warnings about likely mistakes in the labels and columns of a table. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_CSV_NOTES_H
#define DSTRAIN_RUNTIME_DATA_TABLE_CSV_NOTES_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct frame;
struct label_classes;
struct label_list;
struct schema_table;

/* Each function appends lines to `notes`. */
int csv_note_magnitudes(const struct frame *train, struct buf *notes, struct error *err);
/* `declared`: the recipe sets the number of classes. */
void csv_note_labels(const struct frame *train, const struct label_classes *classes,
		     const struct label_list *labels, bool declared, struct buf *notes);
void csv_note_categories(const struct frame *train, const struct schema_table *schema,
			 struct buf *notes);
int csv_note_unknown(const struct frame *test, const struct schema_table *schema, struct buf *notes,
		     struct error *err);
/* Reports columns that only number the rows. */
int csv_note_row_numbers(const struct frame *train, const struct schema_table *schema,
			 struct buf *notes, struct error *err);
/* Ends the warning about the first of `columns` columns with unseen categories, if any. */
void csv_note_unseen_end(size_t columns, struct buf *notes);

#endif

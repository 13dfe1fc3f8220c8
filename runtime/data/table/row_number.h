/* Detects columns of a table that only number its samples. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_ROW_NUMBER_H
#define DSTRAIN_RUNTIME_DATA_TABLE_ROW_NUMBER_H

struct buf;
struct frame;

/* Adds a line to `notes` for each such column of the training part. Called before numbers are
 * standardised. */
void row_number_note(const struct frame *train, struct buf *notes);

#endif

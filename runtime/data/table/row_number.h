/* Detects columns that only contain row numbers. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_ROW_NUMBER_H
#define DSTRAIN_RUNTIME_DATA_TABLE_ROW_NUMBER_H

struct buf;
struct frame;

/* Appends a warning to `notes` for each such column. Call before standardising. */
void row_number_note(const struct frame *train, struct buf *notes);

#endif

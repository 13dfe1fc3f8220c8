/* Notes on the data, shown before training begins. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_NOTES_H
#define DSTRAIN_RUNTIME_DATA_CORE_NOTES_H

struct buf;
struct dataset;
struct part;

/* Adds a line for each assumption of the format that may be wrong, and for probable mistakes in
 * labels or columns. */
void notes_add(struct buf *out, const struct dataset *train, const struct dataset *test,
	       const struct part *format);

#endif

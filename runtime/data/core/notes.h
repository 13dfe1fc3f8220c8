/* Warnings about the data, shown before training starts. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_NOTES_H
#define DSTRAIN_RUNTIME_DATA_CORE_NOTES_H

struct buf;
struct dataset;
struct part;

/* Appends a line for each uncertain guess of the format, and for likely mistakes in labels or
 * columns. */
void notes_add(struct buf *out, const struct dataset *train, const struct dataset *test,
	       const struct part *format);

#endif

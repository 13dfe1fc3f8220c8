/* Reads the rows of a file into a frame. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_READ_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_READ_H

struct buf;
struct error;
struct frame;
struct frame_source;

/*
 * Adds the rows of a file to a frame, which must be released even after failure. Missing numbers
 * are an error, are dropped with their rows, or are stored as NAN. Appends a line to `notes` for
 * each uncertain guess.
 */
int frame_read(struct frame *frame, const char *path, const struct frame_source *source,
	       struct buf *notes, struct error *err);

#endif

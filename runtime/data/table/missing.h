/* Missing numbers of a table: an error, replaced by means, or dropped with their samples. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_MISSING_H
#define DSTRAIN_RUNTIME_DATA_TABLE_MISSING_H

struct buf;
struct error;
struct frame;
struct frame_params;

/* Refuses or drops samples without a number, as the recipe says; else they stay NAN. */
int missing_settle(struct frame *frame, const struct frame_params *params, struct buf *notes,
		   struct error *err);
/* Puts the means of the training part (which may be `frame`), found in the first call, in place of
 * NAN. */
int missing_fill(struct frame *frame, struct frame *train, struct error *err);

#endif

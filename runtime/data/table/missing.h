/* Missing values in a table: rejected, imputed with the mean, or dropped with their rows. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_MISSING_H
#define DSTRAIN_RUNTIME_DATA_TABLE_MISSING_H

struct buf;
struct error;
struct frame;
struct frame_params;

/* Fails or drops incomplete rows according to data.missing. For imputation, the values stay NAN. */
int missing_apply_policy(struct frame *frame, const struct frame_params *params, struct buf *notes,
			 struct error *err);
/* Replaces NAN with the column means of `train`, which may be `frame`. The first call computes the
 * means. */
int missing_fill(struct frame *frame, struct frame *train, struct error *err);

#endif

/* Distinguishes training, validation and test data when a trained model is evaluated. */
#ifndef DSTRAIN_CMD_TRAIN_SPLIT_H
#define DSTRAIN_CMD_TRAIN_SPLIT_H

#include <stdint.h>

struct flags;

/* Names the data that the model is evaluated on with these flags, by their contents: "training" if
 * it was trained on one of the files; "validation" if they selected it, through checkpoint.best or
 * in a sweep; else "test". `run` may be NULL, and `step` 0 if unknown. */
const char *split_name(const char *recipe, const char *run, uint64_t step,
		       const struct flags *flags);

#endif

/* Distinguishes training, validation and test data when a trained model is evaluated. */
#ifndef DSTRAIN_CMD_TRAINED_SPLIT_H
#define DSTRAIN_CMD_TRAINED_SPLIT_H

#include <stdint.h>

struct job_flags;

/* Classifies the evaluation data by content: "training" if the model was trained on any of the
 * files; "validation" if they were used to select it, through checkpoint.best or a sweep; otherwise
 * "test". `run` may be NULL, and `step` may be 0 if unknown. */
const char *split_name(const char *recipe, const char *run, uint64_t step,
		       const struct job_flags *flags);

#endif

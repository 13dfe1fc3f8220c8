/* Distinguishes training, validation and test data when a trained model is evaluated. */
#ifndef DSTRAIN_CMD_TRAIN_SPLIT_H
#define DSTRAIN_CMD_TRAIN_SPLIT_H

struct flags;

/* Names the data that `recipe` evaluates on with these flags: "training" if a file is also trained
 * on; "validation" if they selected the model, through checkpoint.best or in a sweep; else "test".
 */
const char *split_name(const char *recipe, const struct flags *flags);

#endif

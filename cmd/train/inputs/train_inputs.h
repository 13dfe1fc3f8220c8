/* The inputs of a training run: recorded at its start, and compared when it is resumed. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_INPUTS_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_INPUTS_H

#include <stdbool.h>

struct error;
struct json;
struct train;

/*
 * Compares train->inputs with the record of the checkpoint to restore, and refuses changes that
 * were not requested. After a change, now or earlier, the workers load the data with the model's
 * stored schema. Resets the best score if the test data differ. Then checks the data on the
 * hosts, if any. Writes nothing.
 */
int train_inputs_resume(struct train *train, struct error *err);
/* True if the input files can be parsed without delaying the start. */
bool train_inputs_are_small(const struct train *train);
/* Adds train->inputs to the history in the run directory. */
int train_inputs_record(struct train *train, struct error *err);
/* Adds the caveats about the data to the result of the run. */
void train_inputs_add_result(const struct train *train, struct json *result);
/* Warns about test samples that may have been trained on. For a failed run, also reports changed
 * data files, because a worker crashes if a file that it has mapped is truncated. */
void train_inputs_warn(struct train *train, bool failed);

#endif

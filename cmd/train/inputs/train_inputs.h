/* The inputs of a training run: recorded at its start, and compared when it is resumed. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_INPUTS_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_INPUTS_H

#include <stdbool.h>

struct error;
struct input_history;
struct inputs;
struct inputs_env;
struct manifest;
struct stores;

/* The recorded state of a run that is resumed. All pointers are borrowed. */
struct resumption {
	struct input_history *history; /* out */
	struct manifest *restore;
	const char *restore_dir; /* NULL: there is no checkpoint */
	struct stores *stores;
};

/*
 * Compares env->inputs with the record of the checkpoint to restore, and refuses changes that
 * were not requested. After a change, now or earlier, the workers load the data with the model's
 * stored schema. Resets the best score if the test data differ. Writes nothing.
 */
int train_inputs_resume(struct resumption *past, const struct inputs_env *env, struct error *err);
/* True if the input files can be parsed without delaying the start. */
bool train_inputs_are_small(const struct inputs *inputs);
/* Warns about test samples that may have been trained on. For a failed run, also reports changed
 * data files, because a worker crashes if a file that it has mapped is truncated. */
void train_inputs_warn(const struct input_history *history, const struct inputs_env *env,
		       bool failed);

#endif

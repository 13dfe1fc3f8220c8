/* Decides how to read data for a trained model when the files may have changed since training. */
#ifndef DSTRAIN_CMD_TRAINED_TRAINED_DATA_H
#define DSTRAIN_CMD_TRAINED_TRAINED_DATA_H

#include <stdbool.h>

struct error;
struct job_load;
struct trained;

/* True if all files needed to evaluate a model with a stored schema exist. */
bool trained_data_exist(struct job_load *load);
/* For evaluation: rejects test data that has changed since training, unless `allow_changes`, and
 * sets trained->overlap. The job borrows trained->schema. */
int trained_data_for_test(struct trained *trained, struct job_load *load, bool allow_changes,
			  struct error *err);
/* For inference: the job reads no training files, unless the model has no stored schema. */
int trained_data_for_inference(struct trained *trained, struct job_load *load, struct error *err);

#endif

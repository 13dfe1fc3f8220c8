/* Decides how the data for a trained model are read, given that they may have changed. */
#ifndef DSTRAIN_CMD_TRAINED_DATA_H
#define DSTRAIN_CMD_TRAINED_DATA_H

#include <stdbool.h>

struct error;
struct job_load;
struct trained;

/* True if every file exists that evaluation needs, when the model has a stored schema. */
bool trained_data_exist(struct job_load *load);
/* For evaluation: refuses test data that have changed since training, unless `allow_changes`, and
 * sets trained->overlap. The job borrows trained->schema. */
int trained_data_for_test(struct trained *trained, struct job_load *load, bool allow_changes,
			  struct error *err);
/* For inference: the job reads no training files, unless the model has no stored schema. */
int trained_data_for_inference(struct trained *trained, struct job_load *load, struct error *err);

#endif

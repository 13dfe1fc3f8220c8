/* The files that the workers of a run need, and their record in the run directory. */
#ifndef DSTRAIN_CMD_TRAIN_STATE_TRAIN_FILES_H
#define DSTRAIN_CMD_TRAIN_STATE_TRAIN_FILES_H

#include "cmd/train/inputs/inputs_env.h"

struct json;
struct train;

struct inputs_env train_files_env(struct train *train);
/* Collects the files that workers need. */
int train_files(struct train *train, struct error *err);
/* Likewise for a resumed run, and compares them, and any data on the hosts, with its record. */
int train_files_resume(struct train *train, struct error *err);
/* Implements provision_files.admit. A dry run passes no sessions. */
int train_files_admit(void *train, const struct host_sessions *sessions, struct error *err);
/* Adds the caveats about the data to the result of the run. */
void train_files_add_result(const struct train *train, struct json *result);
/* Writes the recipe, hosts and inputs to the existing run directory. */
int train_record(struct train *train, struct error *err);

#endif

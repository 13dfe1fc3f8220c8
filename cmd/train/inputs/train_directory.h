/* Adds the directory of the user's program to the uploads, and reports its secrets. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_DIRECTORY_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_DIRECTORY_H

struct error;
struct json;
struct train;

/* Finds the inputs and, if a host is remote, adds them and the directory to the uploads. Call it
 * after the hosts, the snapshot and the environment have been selected. */
int train_directory_add(struct train *train, struct error *err);
/* For --dry-run. These list the directory's files and the inputs, if they are uploaded. */
void train_directory_print(const struct train *train);
void train_directory_add_json(const struct train *train, struct json *to);

#endif

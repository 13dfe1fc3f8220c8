/* Adds the directory of the user's program to the uploads, and reports its secrets. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_DIRECTORY_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_DIRECTORY_H

struct error;
struct json;
struct program_inputs;
struct provision_files;
struct train_snapshot;

/* Adds the inputs and the directory to the uploads. Set files->environment and files->secrets
 * first. */
int train_directory_add(struct provision_files *files, struct program_inputs *inputs,
			const struct train_snapshot *snapshot, struct error *err);
/* For --dry-run. These list the directory's files and the inputs, if they are uploaded. */
void train_directory_print(const struct provision_files *files);
void train_directory_add_json(const struct provision_files *files, struct json *to);

#endif

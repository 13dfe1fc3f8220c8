/* Points out files that a program refers to and that exist here, but that hosts do not receive. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_UNSENT_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_UNSENT_H

struct error;
struct opt_texts;
struct provision_files;

/* Logs the files that the command names. Call it after train_directory_add. */
void train_unsent_log(const struct provision_files *files, const struct opt_texts *command);
/* Appends advice to `why` if it, or the failed program's `report`, names such a file as missing. */
void train_unsent_explain(struct error *why, const struct provision_files *files,
			  const char *report);

#endif

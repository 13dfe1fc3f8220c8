/* Points out files that a program refers to and that exist here, but that hosts do not receive. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_UNSENT_H
#define DSTRAIN_CMD_TRAIN_TRAIN_UNSENT_H

struct error;
struct summary;
struct train;

/* Logs those that the command names. Call it after train_directory_add. */
void train_unsent_log(const struct train *train);
/* If a failed program reported such a file as missing, adds that to the reason, which then is in
 * `room`. */
void train_unsent_explain(const struct train *train, struct summary *summary, struct error *room);

#endif

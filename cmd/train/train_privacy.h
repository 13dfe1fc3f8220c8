/* Decides whether a resumed run may still report an epsilon. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_PRIVACY_H
#define DSTRAIN_CMD_TRAIN_TRAIN_PRIVACY_H

struct train;

/* Sets train->unprotected, with a warning, if the recipe has secret noise but an earlier step had
 * no guarantee. Call it after the checkpoint has been chosen. */
void train_privacy_resume(struct train *train);
/* Likewise if model.command has been started before. Call it before each attempt. */
void train_privacy_restart(struct train *train);

#endif

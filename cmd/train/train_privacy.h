/* Decides whether a run may report an epsilon. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_PRIVACY_H
#define DSTRAIN_CMD_TRAIN_TRAIN_PRIVACY_H

#include <stdbool.h>

struct train;

/* Sets train->unprotected, with a warning, if the recipe has secret noise but an earlier step had
 * no guarantee or other noise. `edited`: the recorded recipe is not that of the checkpoint. Call it
 * after the checkpoint has been chosen. */
void train_privacy_resume(struct train *train, bool edited);
/* Likewise if model.command has been started before. Call it before each attempt. */
void train_privacy_restart(struct train *train);
/* True if the epsilon that the ranks report covers the whole run. */
bool train_is_private(const struct train *train);

#endif

/* Removes checkpoints, but never the files that users have added to their directories. */
#ifndef DSTRAIN_LIB_RUNDIR_CHECKPOINT_REMOVAL_H
#define DSTRAIN_LIB_RUNDIR_CHECKPOINT_REMOVAL_H

#include <stdbool.h>

struct error;
struct manifest;

#define CHECKPOINT_KIND "checkpoint" /* kind in its ownership mark */

/* True if `dir` has the ownership mark or, for earlier releases, a manifest. */
bool checkpoint_is_owned(const char *dir);
/* True if the checkpoint was pruned, and `dir` remains only for the user's files. */
bool checkpoint_is_pruned(const char *dir);

/* Removes the files of a checkpoint, complete or not. Returns the result of owned_remove. */
int checkpoint_remove(const char *dir, struct error *err);
/* Removes a complete checkpoint. Renames it to `temporary` first, so that it does not look damaged
 * if the removal is interrupted. */
int checkpoint_prune(const char *dir, const char *temporary, struct error *err);
/* Renames the complete checkpoint in `temporary` to `dir`, replacing any checkpoint there. */
int checkpoint_install(const struct manifest *manifest, const char *temporary, const char *dir,
		       struct error *err);

#endif

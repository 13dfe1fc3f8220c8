/* Removes checkpoints, but never the files that users have added to their directories. */
#ifndef DSTRAIN_LIB_RUNDIR_CHECKPOINT_REMOVAL_H
#define DSTRAIN_LIB_RUNDIR_CHECKPOINT_REMOVAL_H

#include <stdbool.h>

struct error;
struct manifest;

#define CHECKPOINT_KIND "checkpoint" /* of its ownership mark */

/* True if `dir` has the mark or, as those of earlier releases do, a manifest. */
bool checkpoint_is_owned(const char *dir);
/* True if the checkpoint was pruned, and `dir` remains only for the user's files. */
bool checkpoint_is_pruned(const char *dir);

/* Removes the files of a checkpoint, complete or not. Returns what owned_remove returns. */
int checkpoint_remove(const char *dir, struct error *err);
/* The same for a complete checkpoint, which must not look damaged if the removal is interrupted.
 * `temporary` is its name as an unfinished checkpoint. */
int checkpoint_prune(const char *dir, const char *temporary, struct error *err);
/* Gives the complete checkpoint in `temporary` the name `dir`, and replaces any checkpoint there.
 */
int checkpoint_install(const struct manifest *manifest, const char *temporary, const char *dir,
		       struct error *err);

#endif

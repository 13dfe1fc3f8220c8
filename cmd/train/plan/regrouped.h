/* Reads the groups that ds_sync had switched to, from a checkpoint of release 0.5.0 or earlier. */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_REGROUPED_H
#define DSTRAIN_CMD_TRAIN_PLAN_REGROUPED_H

struct error;
struct plan;

/* Returns 1 and sets *out if the checkpoint in `dir` has groups that replace those of `planned`.
 * Returns 0 if it has none. The caller releases *out, also after an error. */
int regrouped_read(struct plan *out, const struct plan *planned, const char *dir,
		   struct error *err);

#endif

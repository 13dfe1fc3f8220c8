/* Hands an attempt over to a coordinator on one of its hosts; see services.h. */
#ifndef DSTRAIN_CMD_UNATTENDED_HANDOVER_H
#define DSTRAIN_CMD_UNATTENDED_HANDOVER_H

struct train;
struct train_flags;

/* Makes the run unattended if the flags say so, or if the run in `run_dir` (may be NULL) was. The
 * flags are completed, and must be those of `train`. */
void handover_enable(struct train *train, struct train_flags *flags, const char *run_dir);

#endif

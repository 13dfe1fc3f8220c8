/* Returns to an unattended run that no process on this machine follows. */
#ifndef DSTRAIN_CMD_UNATTENDED_RECOVER_H
#define DSTRAIN_CMD_UNATTENDED_RECOVER_H

struct error;
struct run;
struct rundir;
struct train_flags;

/* Creates a run directory for the run `word` on the host flags->from. follow_run then fills it. */
int recover_run(struct rundir *out, const struct train_flags *flags, const char *word,
		struct error *err);
/* Like run_find. If the hosts have newer results, collects them first, and keeps following the run
 * in the background. */
int recover_find(struct run *out, const char *word, struct error *err);

#endif

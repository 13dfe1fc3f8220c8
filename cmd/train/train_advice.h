/* Tells a run that mostly waits what `--auto`, or a single host, would gain. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_ADVICE_H
#define DSTRAIN_CMD_TRAIN_TRAIN_ADVICE_H

struct progress_env;
struct train;
struct waiting;

/* Zeroed is valid. */
struct train_advice {
	struct waiting *waiting; /* of the current attempt */
	char *text;		 /* logged once in all attempts; NULL: none yet */
};

/* Sets env->advise for a new attempt, if the run may get advice. */
void train_advice_watch(struct train *train, struct progress_env *env);
void train_advice_release(struct train_advice *advice);

#endif

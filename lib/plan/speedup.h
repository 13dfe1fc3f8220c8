/* Describes the gain of `--auto`, or of a single host, for runs and plans that use neither. */
#ifndef DSTRAIN_LIB_PLAN_SPEEDUP_H
#define DSTRAIN_LIB_PLAN_SPEEDUP_H

struct choice;
struct choices;

/* Returns the result of choice_search that exchanges uncompressed gradients among all ranks. */
const struct choice *speedup_baseline(const struct choices *choices);
/* Returns "--auto would be about 4.2 times faster", or the same for one host if that is at least as
 * fast as `best`. The time to the same loss is compared with steps of `step_s` that cost no
 * quality. The gain is limited to `most`. Returns NULL if it is unknown or less than `least`.
 * Caller frees. */
char *speedup_advice(const struct choice *best, double step_s, double least, double most);

#endif

/* Repeats the decisions of another run with `--auto` (plan.replay). */
#ifndef DSTRAIN_CMD_TRAIN_AUTO_TRAIN_REPLAY_H
#define DSTRAIN_CMD_TRAIN_AUTO_TRAIN_REPLAY_H

#include <stdint.h>

struct error;
struct train;

/* Reads the decisions and checks that this run can follow them. Call it once the hosts are known,
 * before train_subset_open. Any error is a usage error. */
int train_replay_open(struct train *train, struct error *err);
/* Checks the ranks of a new run against the first decision. Any error is a usage error. */
int train_replay_check(const struct train *train, struct error *err);
/* Records the restarts that are due after `step` steps, and applies their changes of hosts. */
void train_replay_advance(struct train *train, uint64_t step);
/* Adds the decisions before the next restart to the rank plan, and returns the step of that
 * restart; 0: there is none. */
uint64_t train_replay_pass(struct train *train);

#endif

/* Brings back the hosts that `--auto` has left out. The run restarts on all former hosts, whose
 * ranks measure the links and decide again. */
#ifndef DSTRAIN_CMD_TRAIN_AUTO_TRAIN_RETURN_H
#define DSTRAIN_CMD_TRAIN_AUTO_TRAIN_RETURN_H

#include <stdbool.h>
#include <stdint.h>

struct decision;
struct error;
struct train;

/* Returns the step at which an attempt that starts at `step` should stop for that; 0: never. */
uint64_t train_return_step(const struct train *train, uint64_t step);
/* Makes the next attempt train on the former hosts. Returns the decision that records it, or NULL
 * if no host is left out. */
struct decision *train_return_begin(struct train *train, uint64_t step);
/* Goes back to the fewer hosts after that attempt has failed. Returns false if it has saved a
 * checkpoint, which makes its failure an ordinary one. */
bool train_return_withdraw(struct train *train, const struct error *why);

#endif

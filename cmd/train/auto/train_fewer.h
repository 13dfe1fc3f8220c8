/* Leaves out the hosts that slow a run with `--auto` down, and brings them back. The run then
 * restarts on all former hosts, whose ranks measure the links and decide again. */
#ifndef DSTRAIN_CMD_TRAIN_AUTO_TRAIN_FEWER_H
#define DSTRAIN_CMD_TRAIN_AUTO_TRAIN_FEWER_H

#include <stdbool.h>
#include <stdint.h>

struct choice;
struct decision;
struct error;
struct train;

/* Returns the fewest ranks that the run may continue with; 0: no host may be left out. */
int train_fewer_least(const struct train *train);
/* Returns true and sets *out if the links that are already known favour fewer hosts. */
bool train_fewer_choose(struct train *train, struct choice *out);
/* Withdraws the last decision, whose hosts cannot train by themselves: they may lack the memory. */
bool train_fewer_withdraw(struct train *train, const struct error *why);

/* Returns the step at which an attempt that starts at `step` should stop for a return; 0: never. */
uint64_t train_fewer_until(const struct train *train, uint64_t step);
/* Makes the next attempt train on the former hosts. Returns the decision that records it, or NULL
 * if no host is left out. */
struct decision *train_fewer_return(struct train *train, uint64_t step);
/* Goes back to the fewer hosts after that attempt has failed. Returns false if it has saved a
 * checkpoint, which makes its failure an ordinary one. */
bool train_fewer_again(struct train *train, const struct error *why);

#endif

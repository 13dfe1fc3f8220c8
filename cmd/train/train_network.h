/* Maps ranks to real or emulated hosts, for `dstrain report`. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_NETWORK_H
#define DSTRAIN_CMD_TRAIN_TRAIN_NETWORK_H

struct train;

/* Returns the host name of each rank. For an emulated network, also writes its links to the run
 * directory unless the plan has done so. Caller frees the names and the array. */
char **train_network_hosts(const struct train *train);

#endif

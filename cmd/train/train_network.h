/* Maps the ranks of a run to their hosts, which may be those of an emulated network. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_NETWORK_H
#define DSTRAIN_CMD_TRAIN_TRAIN_NETWORK_H

#include <stddef.h>

#include "lib/config/opt.h"

struct error;
struct hosts;
struct links;
struct train;

/* Like emulator_network, for the run's emulated network and ranks. */
int train_network_load(const struct train *train, struct links *links, int **host_of,
		       struct error *err);
/* Writes an emulated network to the run directory, unless the plan has recorded the links. */
void train_network_record(const struct train *train);
/* Returns the name of each rank's host. The caller releases the list. */
struct opt_texts train_network_names(const struct train *train);
/* Likewise for `hosts`. `only`: as for emulator_network. */
struct opt_texts train_network_place(const struct train *train, const struct hosts *hosts,
				     const struct opt_texts *only);
/* Lists each host of these ranks once in *hosts, which the caller releases. Returns the index of
 * each rank's host; caller frees. */
int *train_network_group(struct opt_texts *hosts, const struct opt_texts *ranks);

#endif

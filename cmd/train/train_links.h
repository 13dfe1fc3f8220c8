/* Links of a run before it starts: read from a file or the emulated network. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_LINKS_H
#define DSTRAIN_CMD_TRAIN_TRAIN_LINKS_H

#include <stdbool.h>

struct buf;
struct error;
struct links;
struct train;

enum train_links { TRAIN_LINKS_NONE, TRAIN_LINKS_FILE, TRAIN_LINKS_PROBE };

enum train_links train_links_source(const struct train *train);
/* Reads the links from a file or the emulated network into the rank plan, in the order of the
 * hosts, with the host of each rank. An error is the user's. */
int train_links_read(struct train *train, struct error *err);
/* The same from the result of a probe, which has a rank per host, or all ranks of an emulated
 * network. NULL: nothing was measured. */
int train_links_measured(struct train *train, const struct links *measured, struct error *err);
/* The same from the links that were measured before; false if those of a host are missing. */
bool train_links_known(struct train *train);
/* The same from the file `name` of the run directory. */
int train_links_restore(struct train *train, const char *name, struct error *err);
/* Reads a file that a plan left in the run directory; if it is missing, only a new plan replaces
 * it. */
int train_links_file(const struct train *train, const char *name, struct buf *out,
		     struct error *err);

#endif

/* Loads the link measurements from which a run is planned. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_LINKS_H
#define DSTRAIN_CMD_TRAIN_TRAIN_LINKS_H

#include <stdbool.h>

struct error;
struct json;
struct links;
struct train;

enum train_links { TRAIN_LINKS_NONE, TRAIN_LINKS_FILE, TRAIN_LINKS_PROBE };

bool train_links_is_file(const char *links); /* given the value of plan.links */
enum train_links train_links_source(const struct train *train);
/* Reads all links of the plan.links file or, with `auto`, of the emulated network. Leaves `out`
 * unchanged if there is neither. */
int train_links_given(const struct train *train, struct links *out, struct error *err);
/* Reads the links from a file or the emulated network into the rank plan, in host order, and maps
 * ranks to hosts. Any error is a usage error. */
int train_links_read(struct train *train, struct error *err);
/* Like train_links_read, from a probe with one rank per host (all ranks on an emulated network).
 * `measured` is NULL if nothing was measured. */
int train_links_measured(struct train *train, const struct links *measured, struct error *err);
/* Like train_links_read, from earlier measurements. Returns false if a host is missing. */
bool train_links_known(struct train *train);
/* Like train_links_read, from the run directory. */
int train_links_restore(struct train *train, struct error *err);
/* Reads a file of the saved plan from the run directory. If it is missing, the error suggests a new
 * plan. Returns NULL on failure. Caller frees. */
struct json *train_links_saved(const struct train *train, const char *name, struct error *err);
/* Writes links.json to the run directory. */
int train_links_write(const struct train *train, const struct links *links, struct error *err);

#endif

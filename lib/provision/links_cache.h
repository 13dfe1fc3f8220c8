/*
 * Measured links, kept for a week in this machine's cache directory. Hosts are identified by how
 * they are reached, not by their names. A damaged or unwritable cache is ignored.
 */
#ifndef DSTRAIN_LIB_PROVISION_LINKS_CACHE_H
#define DSTRAIN_LIB_PROVISION_LINKS_CACHE_H

#include <stdbool.h>

struct hosts;
struct links;

/* Stores links that were just measured on a real network, without compute times. Does nothing
 * unless they have several hosts, all named in `hosts`, and a rate for every pair. */
void links_cache_store(const struct links *links, const struct hosts *hosts);
/* Loads the links of `hosts`, in their order, from the latest measurement that included them all.
 * Returns false if there is none. */
bool links_cache_load(struct links *out, const struct hosts *hosts);

#endif

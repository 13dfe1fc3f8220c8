/*
 * Measured links, kept for a week in this machine's cache directory. Hosts are identified by how
 * they are reached, not by their names. A damaged or unwritable cache is ignored.
 */
#ifndef DSTRAIN_LIB_PROVISION_LINKS_CACHE_H
#define DSTRAIN_LIB_PROVISION_LINKS_CACHE_H

#include <stdbool.h>

struct hosts;
struct links;

#define LINKS_CACHE_LIFETIME_S (7 * 24 * 3600.0)
#define LINKS_CACHE_FRESH_S    600.0 /* for users that can measure the links quickly instead */

/* Stores links that were just measured on a real network, without compute times. Does nothing
 * unless they have several hosts, all named in `hosts`, and a rate for every pair. */
void links_cache_store(const struct links *links, const struct hosts *hosts);
/* Loads the links of `hosts`, in their order, from the latest measurement that included them all.
 * Returns false if there is none within the last `age_s` seconds. */
bool links_cache_load(struct links *out, const struct hosts *hosts, double age_s);

#endif

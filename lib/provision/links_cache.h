/*
 * Measured links, kept for a week in this machine's cache directory. Hosts are identified by their
 * SSH host keys and by how they are reached, not by their names. A damaged or unwritable cache is
 * ignored.
 */
#ifndef DSTRAIN_LIB_PROVISION_LINKS_CACHE_H
#define DSTRAIN_LIB_PROVISION_LINKS_CACHE_H

struct hosts;
struct links;
struct routes;

#define LINKS_CACHE_LIFETIME_S (7 * 24 * 3600.0)

/* A brief measurement, such as that of --auto, may miss shared segments and understate rates. */
enum links_quality { LINKS_BRIEF, LINKS_PROBED };

/* Stores links that were just measured on a real network, without compute times. Does nothing
 * unless they have several hosts, all named in `hosts` and identified, and are complete.
 */
void links_cache_store(const struct links *links, const struct hosts *hosts,
		       const struct routes *routes, enum links_quality quality);
/* Loads the links of `hosts`, in their order, from the latest measurement of
 * them all over the same `routes` (NULL: any). Returns its age in seconds, or -1 if none is recent
 * and good enough. */
double links_cache_load(struct links *out, const struct hosts *hosts, const struct routes *routes,
			double max_age_s, enum links_quality least);

#endif

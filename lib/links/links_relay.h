/* Pairs of hosts whose traffic passes through the orchestrator. They are the pairs that cross a
 * segment named "relay", "relay2" and so on. */
#ifndef DSTRAIN_LIB_LINKS_LINKS_RELAY_H
#define DSTRAIN_LIB_LINKS_LINKS_RELAY_H

#include <stdbool.h>
#include <stddef.h>

struct link_segment;
struct links;

#define LINKS_RELAY "the relay through this machine"

/* Marks the pairs in `relayed` [hosts * hosts], which is symmetric. Their measurements show the
 * relay instead of the network, so they get one rate, and lose the segments that only they cross.
 * Does nothing if none has a rate. The links must have no classes. */
void links_set_relayed(struct links *links, const bool *relayed);
bool link_is_relay(const struct link_segment *segment);
bool links_is_relayed(const struct links *links, size_t from, size_t to);
/* Returns the first segment of the relay, or NULL. */
const struct link_segment *links_relay(const struct links *links);

#endif

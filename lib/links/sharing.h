/* A table gives the rate of each pair alone, but not which pairs compete. */
#ifndef DSTRAIN_LIB_LINKS_SHARING_H
#define DSTRAIN_LIB_LINKS_SHARING_H

#include <stdbool.h>

struct links;

/* Adds a segment for each direction of each host and branch of the tree. Its capacity is the rate
 * of the fastest pair across it, so no pair becomes slower by itself. Returns false, and adds none,
 * if a pair has no rate. */
bool sharing_assume(struct links *links);

#endif

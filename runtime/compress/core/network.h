/* The network of a run, for schemes that derive their options from it. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_NETWORK_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_NETWORK_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/compress/core/compress.h"

struct links;

/* Zeroed is valid and means that nothing is known. Pointers are borrowed. */
struct compress_network {
	const struct links *links; /* NULL: unknown */
	const int *host_of;	   /* [world], if there are links */
	int world;
	size_t count; /* elements that each rank contributes to an exchange; 0: unknown */
	bool owners;  /* ranks exchange slices and their sums instead of whole messages */
};

/* Returns the slowest outgoing link of a rank's host; its rate is 0 if it is unknown. */
struct compress_link compress_network_link(const struct compress_network *network, int rank);
/* Returns true if the rate of any rank's link is known. */
bool compress_network_is_known(const struct compress_network *network);

#endif

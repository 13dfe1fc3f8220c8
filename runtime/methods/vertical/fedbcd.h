/* The options of FedBCD, for the backend that implements it (runtime/methods/vertical/vertical.c).
 */
#ifndef DSTRAIN_RUNTIME_METHODS_VERTICAL_FEDBCD_H
#define DSTRAIN_RUNTIME_METHODS_VERTICAL_FEDBCD_H

#include "runtime/sync/core/sync.h"

enum fedbcd_gradient { FEDBCD_TAYLOR, FEDBCD_FIXED };

struct fedbcd_params {
	size_t local_steps;
	int gradient; /* enum fedbcd_gradient */
};

extern const struct sync_strategy sync_fedbcd;

#endif

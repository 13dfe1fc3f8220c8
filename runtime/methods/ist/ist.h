/* The options of independent subnet training. */
#ifndef DSTRAIN_RUNTIME_METHODS_IST_IST_H
#define DSTRAIN_RUNTIME_METHODS_IST_IST_H

#include <stddef.h>

struct ist_params {
	size_t period;
};

extern const struct sync_strategy sync_ist;

#endif

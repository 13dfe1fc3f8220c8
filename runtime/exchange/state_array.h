/* Per-rank state that a checkpoint must include. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_STATE_ARRAY_H
#define DSTRAIN_RUNTIME_EXCHANGE_STATE_ARRAY_H

#include <stddef.h>

struct state_array {
	const char *name;
	float *x; /* owned by the module that reports it */
	size_t count;
};

enum { STATE_ARRAYS = 8 }; /* maximum arrays per module */

#endif

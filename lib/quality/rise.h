/* Detects a training loss that rises and stays high. */
#ifndef DSTRAIN_LIB_QUALITY_RISE_H
#define DSTRAIN_LIB_QUALITY_RISE_H

#include <stdbool.h>
#include <stdint.h>

enum { RISE_BLOCK = 16 }; /* steps */

/* The losses are means over blocks of steps. Zeroed is valid. */
struct rise {
	double first; /* 0: unknown. A resumed run sets it, because its fall lies in the past */
	double least, last;
	double least_error;  /* standard error of `least` */
	uint64_t least_step; /* where its block ended; 0: no block has ended */
	unsigned high;	     /* consecutive blocks that were clearly above `least` */
	double sum, squares; /* of the current block */
	unsigned count;
};

/* Returns true in the step that confirms a rise. Ignores a loss that is not finite. */
bool rise_add(struct rise *rise, uint64_t step, double loss);

#endif

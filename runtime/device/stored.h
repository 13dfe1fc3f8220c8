/* Read-only matrices in the element type of their file, converted to float32 as they are used. */
#ifndef DSTRAIN_RUNTIME_DEVICE_STORED_H
#define DSTRAIN_RUNTIME_DEVICE_STORED_H

#include <stdbool.h>
#include <stddef.h>

enum stored_type { STORED_F32, STORED_BF16, STORED_F16, STORED_INT8 };
enum { STORED_GROUP = 32 }; /* int8 elements of a row that share a scale */

struct stored {
	enum stored_type type;
	size_t rows, columns;	    /* as stored */
	bool transposed;	    /* stored as [inputs][outputs], as in GPT-2's files */
	const unsigned char *bytes; /* [rows][columns]; may be unaligned */
	const float *scales;	    /* int8: [rows][columns / STORED_GROUP, rounded up] */
};

#endif

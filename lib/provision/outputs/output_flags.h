/* The states of a program and of its files during a collection. */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_FLAGS_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_FLAGS_H

#include "lib/protocol/output_files.h"

enum { OUTPUT_SMALL_BYTES = 1 << 20 };

/* Flags in addition to enum output_flag. They are stored in the run directory. */
enum {
	OUTPUT_WRITTEN = 1 << 8,   /* the program wrote it on this host since it last started */
	OUTPUT_OVERRULED = 1 << 9, /* an earlier host wrote it too */
	OUTPUT_WANTED = 1 << 10,   /* it is frozen in this round */
	OUTPUT_DOUBTFUL = 1 << 11, /* it may be half-written */
	OUTPUT_DEFERRED = 1 << 12, /* it has changed, but is left for a later round */
	OUTPUT_LEFT = 1 << 13,	   /* it stays on the host, because it exceeds the limit */
	OUTPUT_TWIN = 1 << 14,	   /* it is overruled, and stays because it may be a duplicate */
};

enum output_moment {
	OUTPUT_RUNNING,	    /* it may be writing */
	OUTPUT_INTERRUPTED, /* it has failed or was stopped, perhaps while writing */
	OUTPUT_KILLED,	    /* it was ended at an arbitrary moment */
	OUTPUT_ABANDONED,   /* likewise, and others may have written on this machine since */
	OUTPUT_STOPPED,	    /* it has ended early, but not during a save */
	OUTPUT_FINISHED	    /* it has exited with status 0 on all ranks */
};

#endif

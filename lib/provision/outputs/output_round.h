/*
 * One pass over all hosts, which either collects their output files in the run directory or
 * restores them from there. Only files that changed on a host since the program started count, and
 * the first host that changed a file wins.
 */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_ROUND_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_ROUND_H

struct output_round;

/* The state of the program during a collection. */
enum output_moment {
	OUTPUT_RUNNING,	    /* it may be writing */
	OUTPUT_INTERRUPTED, /* it may have been killed while writing */
	OUTPUT_ABANDONED,   /* likewise, and others may have written on this machine since */
	OUTPUT_FINISHED	    /* it has exited with status 0 on all ranks */
};

/* Both update what is `known` of the hosts, and set `failed` for each. */
void output_round_collect(const struct output_round *round, enum output_moment moment);
/* `before` has the hosts of the previous start. */
void output_round_restore(const struct output_round *round, const struct output_round *before);

#endif

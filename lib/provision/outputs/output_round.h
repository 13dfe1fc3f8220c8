/*
 * Freezes the output files of all hosts as a generation of the run's backup.
 * Only files that changed on a host since the program started count, and
 * the first host that changed a file wins.
 */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_ROUND_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_ROUND_H

#include "lib/provision/outputs/output_flags.h"

struct output_round;

enum output_result {
	OUTPUT_UNCHANGED,
	OUTPUT_UNFINISHED, /* a save is in progress */
	OUTPUT_ATTEMPTED   /* files were frozen, unless a host has failed */
};

/* Updates what is `known` of the hosts, and sets `failed` for each. */
enum output_result output_round_collect(struct output_round *round, enum output_moment moment);

#endif

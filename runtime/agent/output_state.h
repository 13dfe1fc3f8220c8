/* Determines whether a program has finished writing its output files. */
#ifndef DSTRAIN_RUNTIME_AGENT_OUTPUT_STATE_H
#define DSTRAIN_RUNTIME_AGENT_OUTPUT_STATE_H

#include <stdint.h>

struct output_files;

/* Sets the flags OPEN, RECENT, SHARED and RECEIVED in a listing of `root`, and COMPLETE or
 * TRUNCATED for files that were modified at `since_ns` or later. */
void output_state_find(struct output_files *files, const char *root, uint64_t since_ns);

#endif

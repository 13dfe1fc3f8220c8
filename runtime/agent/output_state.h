/* Determines whether a program has finished writing its output files. */
#ifndef DSTRAIN_RUNTIME_AGENT_OUTPUT_STATE_H
#define DSTRAIN_RUNTIME_AGENT_OUTPUT_STATE_H

struct output_files;

/* Sets the flags OPEN, RECENT, COMPLETE and TRUNCATED in a listing of `root`. */
void output_state_find(struct output_files *files, const char *root);

#endif

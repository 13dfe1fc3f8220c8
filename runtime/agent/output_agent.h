/* The service `outputs`: lists, sends and restores a program's output files on a host. */
#ifndef DSTRAIN_RUNTIME_AGENT_OUTPUT_AGENT_H
#define DSTRAIN_RUNTIME_AGENT_OUTPUT_AGENT_H

/* Serves lib/protocol/output_stream.h on stdin and stdout. Returns -1 after a failure. */
int output_agent_main(void);

#endif

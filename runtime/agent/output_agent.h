/* The service `outputs`: lists, freezes, sends and restores a program's output files on a host. */
#ifndef DSTRAIN_RUNTIME_AGENT_OUTPUT_AGENT_H
#define DSTRAIN_RUNTIME_AGENT_OUTPUT_AGENT_H

/* Serves lib/protocol/output_stream.h on stdin and stdout. Ends the process with its input. */
int output_agent_main(void);

#endif

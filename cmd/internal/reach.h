/*
 * The service `reach`, which `dstrain hosts check` starts on every host. The first request has
 * hints on the address to listen at, and the reply has this host's hardware and listening address.
 * A request with `targets` tests the paths to them, a request with `slots` tests the GPUs, and a
 * request with `python` asks for what scripts find here.
 */
#ifndef DSTRAIN_CMD_INTERNAL_REACH_H
#define DSTRAIN_CMD_INTERNAL_REACH_H

int reach_agent_main(void);

#endif

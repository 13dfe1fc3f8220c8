/*
 * The service `reach`, which `dstrain hosts check` starts on every host. An empty request asks for
 * the hardware, a request with `slots` tests the GPUs, and a request with `python` asks for what
 * scripts find here.
 */
#ifndef DSTRAIN_CMD_INTERNAL_REACH_H
#define DSTRAIN_CMD_INTERNAL_REACH_H

int reach_agent_main(void);

#endif

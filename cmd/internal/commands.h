/* The commands that dstrain starts for itself, mostly on hosts. --help does not list them. */
#ifndef DSTRAIN_CMD_INTERNAL_COMMANDS_H
#define DSTRAIN_CMD_INTERNAL_COMMANDS_H

#include "cmd/cli/cmd.h"

extern const struct command adopt_command, agent_command, nccl_check_command, orphan_command,
	selftest_command, worker_command;

#endif

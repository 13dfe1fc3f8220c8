/* dstrain agent: serves the orchestrator on a host (lib/protocol/service.h); not for users. */
#include <stdio.h>
#include <string.h>

#include "cmd/cli/output.h"
#include "cmd/internal/census.h"
#include "cmd/internal/commands.h"
#include "cmd/internal/reach.h"
#include "cmd/unattended/services.h"
#include "lib/base/memory.h"
#include "lib/protocol/service.h"
#include "runtime/agent/cache_agent.h"
#include "runtime/agent/output_agent.h"
#include "runtime/agent/owner_watch.h"
#include "runtime/agent/path_check.h"
#include "runtime/agent/relay_agent.h"

static const struct service {
	const char *name;
	int (*serve)(void); /* on stdin and stdout; returns -1 after a failure */
} services[] = {
	{ "cache", cache_agent_main },	     /* receives data files, and passes them on */
	{ "census", census_agent_main },     /* reports aggregates of the host's own data */
	{ "coordinator", coordinator_main }, /* supervises an unattended run */
	{ "copy", copy_agent_main },	     /* keeps a copy of that run */
	{ "keeper", keeper_main },	     /* starts its processes on one host */
	{ "mirror", mirror_agent_main },     /* sends its results */
	{ "outputs", output_agent_main },    /* sends and restores a program's output files */
	{ "owner", owner_watch_serve },	     /* waits until the owner has released the host */
	{ "paths", path_check_main },	     /* tests connections to other hosts */
	{ "reach", reach_agent_main },	     /* reports the hardware and software */
	{ "relay", relay_agent_main },	     /* carries a connection between two ranks */
	{ "watch", watch_agent_main },	     /* passes requests to a coordinator */
};

static int agent_main(const struct flags *flags)
{
	for (size_t i = 0; i < ARRAY_SIZE(services); i++) {
		if (strcmp(services[i].name, flags->operands[0]) != 0)
			continue;
		puts("\n" SERVICE_GREETING);
		return fflush(stdout) == 0 && services[i].serve() == 0 ? EXIT_DONE : EXIT_FAILED;
	}
	return output_misuse("unknown service '%s'", flags->operands[0]);
}

const struct command agent_command = {
	.name = "agent",
	.operands = "SERVICE",
	.least = 1,
	.most = 1,
	.summary = "Serve requests of the orchestrator through stdin and stdout",
	.run = agent_main,
};

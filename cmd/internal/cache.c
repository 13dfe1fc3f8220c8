/* dstrain cache: receives data files on a host and passes them on to others; not for users. */
#include "cmd/internal/commands.h"
#include "runtime/worker/cache_agent.h"

static int cache_main(const struct flags *flags)
{
	(void)flags;
	cache_agent_main();
}

const struct command cache_command = {
	.name = "cache",
	.operands = "",
	.summary = "Receive data files into the cache and pass them on to other hosts",
	.hidden = true,
	.run = cache_main,
};

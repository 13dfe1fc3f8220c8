/* dstrain outputs: sends and restores a program's output files on a host; not for users. */
#include <signal.h>

#include "cmd/internal/commands.h"
#include "runtime/worker/output_agent.h"

static int outputs_main(const struct flags *flags)
{
	(void)flags;
	signal(SIGPIPE, SIG_IGN);
	return output_agent_main() < 0 ? EXIT_FAILED : EXIT_DONE;
}

const struct command outputs_command = {
	.name = "outputs",
	.operands = "",
	.summary = "Exchange a program's output files through stdin and stdout",
	.hidden = true,
	.run = outputs_main,
};

/* dstrain follow: collects and follows an unattended run in the background; not for users. */
#include "cmd/unattended/follow.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/train/attempt/detach.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/system/stop.h"

static int follow_main(const struct flags *common)
{
	struct train_flags flags = *FLAGS_AS(common, struct train_flags);
	SCOPED_FREE char *dir = NULL;
	struct follow follow = { .mode = FOLLOW_COLLECTED };
	struct error err;
	int status = EXIT_DONE, forked = detach_fork(&status, &dir, &err);

	if (forked)
		return forked < 0 ? output_failure(EXIT_FAILED, &err) : status;
	stop_install(true);
	flags.detach = true;
	/* Another process may have been faster. */
	if (rundir_open(&follow.rundir, common->operands[0], &err) == 0 &&
	    rundir_is_unattended(follow.rundir.path))
		status = follow_run(&follow, &flags, NULL);
	return resume_again(&follow, &flags, status);
}

const struct command follow_command = {
	.name = "follow",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.flags_size = sizeof(struct train_flags),
	.summary = "Collect the results of an unattended run in the background",
	.run = follow_main,
};

/* dstrain follow: collects and follows an unattended run in the background; not for users. */
#include "cmd/unattended/follow.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/train/detach.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/rundir/run_file.h"
#include "lib/system/stop.h"

static char *recorded_command(const struct json *record, const char *key)
{
	return json_get_text(record, key) ? xstrdup(json_get_text(record, key)) : NULL;
}

static int follow_main(const struct flags *common)
{
	struct train_flags flags = *FLAGS_AS(common, struct train_flags);
	SCOPED_JSON struct json *record = run_file_json(common->operands[0], RUNDIR_UNATTENDED);
	SCOPED_FREE char *notify = recorded_command(record, "notify");
	SCOPED_FREE char *alert = recorded_command(record, "alert"), *dir = NULL;
	struct follow follow = { .mode = FOLLOW_COLLECTED };
	struct error err;
	int status = EXIT_DONE, forked = detach_fork(&status, &dir, &err);

	if (forked)
		return forked < 0 ? output_failure(EXIT_FAILED, &err) : status;
	stop_install(true);
	flags.detach = true;
	flags.notify = notify;
	flags.alert = alert;
	flags.alert_s = json_get_real(record, "alert_after_s", 0);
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
	.flags = (const struct flag[]){ { FLAG_FANOUT(offsetof(struct train_flags, fanout)) },
					{ FLAG_GRACE(offsetof(struct train_flags, grace_s)) },
					{ { 0 } } },
	.flags_size = sizeof(struct train_flags),
	.summary = "Collect the results of an unattended run in the background",
	.hidden = true,
	.run = follow_main,
};

/* dstrain watchdog: reports the faults that a run cannot report itself; see notify_watch. */
#include <poll.h>
#include <unistd.h>

#include "cmd/commands.h"
#include "cmd/train/attempt/detach.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/rundir/notify.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"

#define LOOK_S	1.0
#define PHASE_S 60.0 /* a start or stop of this length is normal, whatever --alert-after is */

/* `healthy` is the last time without a fault, and `active` the last time in a state in which the
 * run raises its own alerts. */
static void check_run(const struct run *run, struct alerts *alerts, double *healthy, double *active)
{
	const char *unsaved = json_get_text(run->facts, "unsaved");
	const char *fault = unsaved ? unsaved : json_get_text(run->facts, "stale");
	enum alert_event event = run_is(run, "silent") ? ALERT_STALL : ALERT_WAIT;
	double now = clock_now();

	if (!run_is(run, "starting") && !run_is(run, "probing") && !run_is(run, "stopping"))
		*active = now;
	if (!fault)
		*healthy = now;
	if (fault)
		alert_pause(alerts, unsaved ? ALERT_BACKUP : event, now - *healthy, fault);
	else if (now > *active + PHASE_S && !json_get(run->facts, "saving"))
		alert_pause(alerts, ALERT_STALL, now - *active, "the run is slow to start or stop");
	else
		alerts->pause_raised = false;
}

static int watchdog(const struct flags *flags)
{
	const char *on_alert = getenv("DSTRAIN_ALERT"), *on_end = getenv("DSTRAIN_NOTIFY");
	struct alerts alerts = { on_alert && *on_alert ? on_alert : NULL,
				 .name = getenv("DSTRAIN_NAME"), .run_dir = flags->operands[0] };
	SCOPED_FREE char *log = path_join(alerts.run_dir, RUNDIR_LOG);
	SCOPED(run_release) struct run run = { 0 };
	struct pollfd input = { .fd = STDIN_FILENO };
	double healthy = clock_now(), active = healthy;

	if (units_real(&alerts.after_s, flags->operands[1], IGNORE_ERROR) < 0 ||
	    run_find(&run, alerts.run_dir, IGNORE_ERROR) < 0)
		return EXIT_USAGE;
	detach_begun("", log);
	while (poll(&input, 1, alerts.command ? clock_poll_ms(clock_now() + LOOK_S) : -1) <= 0) {
		run_refresh(&run);
		check_run(&run, &alerts, &healthy, &active);
	}
	if (!run_file_exists(run.dir, RUNDIR_SOCKET) || !run_await_end(&run, LOOK_S) ||
	    !run_is(&run, "killed"))
		return EXIT_DONE;
	alert_raise(&alerts, ALERT_LOST, "the orchestrator was killed");
	if (!run_is_orphaned(&run))
		notify_failure(on_end, &alerts, "killed", "the orchestrator was killed");
	return EXIT_DONE;
}

const struct command watchdog_command = {
	.name = "watchdog",
	.operands = "RUN SECONDS",
	.least = 2,
	.most = 2,
	.summary = "Report a run that hangs or is killed, until standard input is closed",
	.run = watchdog,
};

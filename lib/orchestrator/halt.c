/* Stops a run early, on request, on a signal or at a time limit, and enforces the grace period. */
#include "lib/orchestrator/halt.h"

#include <math.h>
#include <signal.h>
#include <stdio.h>

#include "lib/base/error.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define SECOND_S 1.0 /* a second interrupt within this time aborts */
#define LEAVE_S	 1.0 /* part of the grace time for workers to exit */

void halt_pause(struct halt *halt, double grace_s)
{
	double deadline = clock_now() + grace_s;

	if (!halt->holding || deadline < halt->deadline) {
		halt->deadline = deadline;
		halt->grace_s = grace_s;
	}
	halt->holding = true;
}

void halt_take_signal(struct halt *halt, bool begun)
{
	int signal = stop_take();
	bool again = halt->signalled != 0 &&
		     (halt->launched || clock_now() - halt->signalled <= SECOND_S);

	/* A request that came while the workers were starting has only set the flag. */
	halt->abort |= !begun && !halt->holding && stop_signal();
	if (!signal)
		return;
	halt->signalled = clock_now();
	/* Only a second SIGINT aborts: a closing terminal sends SIGHUP twice. */
	halt->abort |= !begun || (signal == SIGINT && again);
	if (halt->abort)
		return;
	if (halt->launched)
		log_info("asked the processes to exit; press Ctrl-C again to kill them");
	else
		log_info("finishing the step and saving a checkpoint; press Ctrl-C twice within a "
			 "second to abort");
	halt->patient &= signal == SIGINT;
	halt_pause(halt, halt->usual_s);
}

void halt_ask(struct halt *halt, bool begun, double grace_s, bool now)
{
	stop_note(SIGTERM);
	halt->abort |= now || !begun;
	if (halt->abort)
		return;
	log_info("stop requested: %s", halt->launched
					       ? "asked the processes to exit"
					       : "finishing the step and saving a checkpoint");
	if (halt->patient && !isnan(grace_s)) {
		halt->patient = false;
		halt->deadline = INFINITY; /* the first limit may be longer than the default */
	}
	halt_pause(halt, isnan(grace_s) ? halt->usual_s : grace_s);
}

bool halt_is_due(const struct halt *halt)
{
	return halt->holding || (halt->ends > 0 && clock_now() >= halt->ends);
}

double halt_leave_s(const struct halt *halt)
{
	return fmin(LEAVE_S, halt->grace_s / 4);
}

bool halt_aborts(const struct halt *halt, struct error *err)
{
	char needs[64] = "";

	if (halt->trial.needs_s > halt->grace_s)
		snprintf(needs, sizeof(needs), " (saving a checkpoint takes about %.0f s)",
			 halt->trial.needs_s);
	if (halt->abort)
		error_set(err, "aborted");
	else if (halt->holding && clock_now() >= halt->deadline - fmin(LEAVE_S, halt->grace_s / 2))
		error_set(err, "aborted: %s within the grace period of %s%s; set a longer --grace",
			  halt->launched ? "a process did not exit" : "no checkpoint was completed",
			  units_show_seconds(halt->grace_s).text, needs);
	else
		return false;
	return true;
}

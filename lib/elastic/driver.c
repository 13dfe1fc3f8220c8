/* Decides what a run does next, from its first attempt to its end. */
#include "lib/elastic/driver.h"

#include <math.h>

#define ADOPT_S	 2.0 /* pause between adoptions */
#define OTHERS_S 5.0 /* longest wait for further workers, once some weights are found */

enum {
	INHERIT_TRIES = 2, /* after so many failures, new workers start from a checkpoint */
	LEAST_TRIES = 3	   /* before a run without progress ends, however short its patience */
};

void driver_abandon(struct driver *driver, enum supervise_end end)
{
	driver->ended = true;
	driver->end = end;
}

static enum driver_action driver_save(struct driver *driver, const struct driver_facts *facts)
{
	driver->saving = facts->kept;
	return DRIVER_SAVE;
}

static enum driver_action driver_finish(struct driver *driver, const struct driver_facts *facts)
{
	if (facts->kept > facts->saved)
		return driver_save(driver, facts);
	if (driver->elastic && facts->stop && driver->end == SUPERVISE_LOST &&
	    facts->saved >= driver->step)
		driver->end = SUPERVISE_STOPPED; /* the loss has cost nothing */
	return DRIVER_END;
}

/* There are too few hosts. A wait for owners has no limit. */
static enum driver_action driver_await_hosts(struct driver *driver,
					     const struct driver_facts *facts)
{
	driver->ready = 0;
	if (facts->owned)
		driver->progressed = facts->now;
	if (facts->owned || driver->waiting == 0)
		driver->waiting = facts->now;
	if (facts->now < driver->waiting + driver->patience_s)
		return DRIVER_WAIT;
	driver->timed_out = true;
	driver_abandon(driver, SUPERVISE_LOST);
	return driver_finish(driver, facts);
}

enum driver_action driver_next(struct driver *driver, const struct driver_facts *facts)
{
	bool searches, inherits;

	if (driver->progressed == 0) {
		driver->progressed = facts->now;
		driver->furthest = driver->step;
	}
	if (driver->saving && facts->saved >= driver->saving)
		driver->unsaved = driver->searching = false;
	if (driver->adopting) /* that takes long if a host is unreachable */
		driver->adopted = facts->now;
	driver->adopting = false;
	driver->saving = 0;
	driver->searching |= driver->unsaved && facts->kept == 0;
	if (facts->stop && (driver->elastic || driver->attempts > 0) && !driver->ended)
		driver_abandon(driver, SUPERVISE_STOPPED);
	if (driver->ended)
		return driver_finish(driver, facts);
	searches = driver->searching && facts->unasked > 0;
	if (searches && (driver->adopted == 0 || facts->now >= driver->adopted + ADOPT_S)) {
		driver->adopting = true;
		return DRIVER_ADOPT;
	}
	if (facts->ranks == 0)
		return driver_await_hosts(driver, facts);
	if (driver->ready == 0)
		driver->ready = facts->now;
	if (searches && driver->adopted < driver->ready + fmin(driver->link_s,
							       facts->kept ? OTHERS_S : INFINITY))
		return DRIVER_WAIT;
	inherits = facts->kept_next && driver->failures < INHERIT_TRIES;
	if (facts->kept > facts->saved && !inherits)
		return driver_save(driver, facts);
	driver->inherits = inherits && facts->kept > 0 && facts->kept >= facts->saved;
	driver->searching = false;
	driver->waiting = driver->ready = driver->adopted = 0;
	return DRIVER_TRAIN;
}

static void driver_count(struct driver *driver, const struct driver_attempt *attempt)
{
	driver->attempts++;
	if (attempt->end == SUPERVISE_STOPPED)
		driver->unsaved = attempt->saved < attempt->step;
	else if (attempt->end == SUPERVISE_LOST ||
		 (attempt->end == SUPERVISE_ABORTED && !attempt->stop))
		driver->unsaved = attempt->began || driver->inherits;
	else
		driver->unsaved = false;
	if (attempt->began)
		driver->step = attempt->step;
	if (driver->step > driver->furthest) {
		driver->furthest = driver->step;
		driver->progressed = attempt->stepped;
		driver->failures = 0;
	} else if (attempt->end != SUPERVISE_STOPPED) {
		driver->failures++;
	}
}

static bool is_hopeless(const struct driver *driver, const struct driver_attempt *attempt)
{
	return attempt->end == SUPERVISE_LOST && driver->failures >= LEAST_TRIES &&
	       attempt->now >= driver->progressed + driver->patience_s;
}

/* As with torchrun, failures count against a limit, and planned changes of hosts do not, even if
 * workers are killed for leaving too slowly. */
static void report_command(struct driver *driver, const struct driver_attempt *attempt)
{
	enum supervise_end end = attempt->end;

	driver->attempts++;
	driver->failures = attempt->began ? 0 : driver->failures + 1;
	if (attempt->began) {
		driver->progressed = attempt->now;
		driver->crashes +=
			!attempt->paused && (end == SUPERVISE_FAILED || end == SUPERVISE_LOST);
	}
	if (end == SUPERVISE_DONE || attempt->stop || driver->crashes > driver->max_restarts ||
	    (end == SUPERVISE_FAILED && !attempt->began) || is_hopeless(driver, attempt))
		driver_abandon(driver, end);
}

void driver_report(struct driver *driver, const struct driver_attempt *attempt)
{
	enum supervise_end end = attempt->end;
	bool trained = driver->inherits || driver->attempts > 0;

	if (driver->elastic && driver->restarts) {
		report_command(driver, attempt);
		return;
	}
	driver_count(driver, attempt);
	if (attempt->again && !attempt->stop)
		return;
	if ((!driver->elastic && !attempt->stop) || end == SUPERVISE_DONE ||
	    end == SUPERVISE_FAILED)
		driver_abandon(driver, end);
	else if (attempt->stop) /* aborting a restart loses nothing */
		driver_abandon(driver, end == SUPERVISE_ABORTED && trained && !attempt->began
					       ? SUPERVISE_STOPPED
					       : end);
	else if (attempt->steps && attempt->saved >= attempt->steps)
		driver_abandon(driver, SUPERVISE_DONE); /* lost after the last checkpoint */
	else if (attempt->alone || is_hopeless(driver, attempt))
		driver_abandon(driver, end);
}

enum supervise_pause driver_pause(const struct driver_change *change)
{
	if (!change->evicted &&
	    (change->settling || change->next_ranks == 0 ||
	     (change->next_ranks == change->ranks && !change->removed && !change->skips)))
		return SUPERVISE_CONTINUE;
	if (change->staying == change->ranks || (change->staying > 0 && change->identical))
		return SUPERVISE_LEAVE;
	return SUPERVISE_SAVE;
}

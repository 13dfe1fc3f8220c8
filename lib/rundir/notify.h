/* Notifications: the --notify command when a run has ended, and alerts while it runs. */
#ifndef DSTRAIN_LIB_RUNDIR_NOTIFY_H
#define DSTRAIN_LIB_RUNDIR_NOTIFY_H

#include <stdbool.h>

struct control_server;
struct json;

enum alert_event { ALERT_LOST, ALERT_WAIT, ALERT_STALL, ALERT_BACKUP, ALERT_EVENTS };

/* The caller sets the first block, which borrows, and zeroes the rest. Not thread-safe. */
struct alerts {
	const char *command; /* of --alert; may be NULL */
	double after_s;	     /* of --alert-after; 0: the default */
	const char *name, *run_dir;
	struct control_server *server; /* may be NULL */

	double due[ALERT_EVENTS]; /* time at which the rate limit allows a full burst again */
	bool pause_raised;	  /* the current wait or stall has been reported */
};

/* Runs `command` in the shell, with the main fields of `result` in its environment and the whole
 * result on standard input. Blocks for at most a minute. Failures are only logged. */
void notify(const char *command, const struct json *result);
/* Likewise, for a run that has no result. `command` may be NULL. */
void notify_failure(const char *command, const struct alerts *run, const char *state,
		    const char *why);
/* Starts a process that raises alerts if this one hangs, and runs `on_end` (may be NULL) if this
 * one is killed. */
void notify_watch(const struct alerts *alerts, const char *on_end);
/* Stores a command, which may be NULL, so that it will always run in the current directory. */
void notify_record(struct json *record, const char *key, const char *command);

/* Passes a message of kind "event" to control clients and to alert_run, within a rate limit. */
void alert_raise(struct alerts *alerts, enum alert_event event, const char *message);
/* Call repeatedly with the length of the current pause. Raises the event once, at `after_s`. */
void alert_pause(struct alerts *alerts, enum alert_event event, double seconds, const char *why);
double alert_patience(const struct alerts *alerts); /* --alert-after; `alerts` may be NULL */
/* Starts `command` for such a message, in the background, with a time limit of one minute. */
void alert_run(const char *command, const struct json *event);

#endif

/* The process that follows an unattended run: its state, and its messages with the coordinator. */
#ifndef DSTRAIN_CMD_UNATTENDED_FOLLOWER_H
#define DSTRAIN_CMD_UNATTENDED_FOLLOWER_H

#include "cmd/cli/live_view.h"
#include "cmd/unattended/ending.h"
#include "cmd/unattended/recruiter.h"
#include "cmd/unattended/visit.h"
#include "lib/base/error.h"
#include "lib/rundir/notify.h"
#include "lib/system/child.h"

#define FOLLOWER_STATUS_S 0.5 /* interval of status requests */
#define FOLLOWER_STALE_S  5.0 /* age at which a status is out of date */

struct follower {
	struct follow *follow;
	const struct train_flags *flags;
	struct json *record;
	struct hosts hosts;
	struct heartbeat *heartbeat; /* serves control clients during connections */
	struct recruiter recruiter;
	struct visit visit;
	struct child watch; /* the agent of that name */
	struct live_view view;
	struct alerts alerts;
	const char *on_end; /* the --notify command */
	uint64_t logged;    /* bytes of the coordinator's log that were shown */

	struct json *status;  /* the coordinator's latest; NULL: none yet */
	struct json *result;  /* in case it cannot write that to its disk */
	double event_time;    /* of the last event, which each connection repeats */
	double regained;      /* time of the first message after a silence */
	double asked;	      /* time of the last request for it */
	double status_time;   /* Unix time, which includes a sleep of this machine */
	double reached;	      /* time of the last round from the coordinator, or of the start */
	uint64_t newest_step; /* of the checkpoints in the last complete round */
	double copied;	      /* Unix time at which the second host had the newest work */
	double warned_s;      /* the time since then at the last warning */
	bool lacks_outputs;   /* the coordinator does */
	bool was_found, was_live, has_ended, is_killed;
	bool is_connected; /* to the coordinator */
	bool from_copy;	   /* the last finding is that of the copy */
	struct error why;  /* of FOUND_NOTHING */
	struct error reported;

	struct json *stop; /* request for the coordinator; NULL: none */
	bool is_stop_sent; /* on the current connection */
	double stop_time;  /* of the request */
	double connected;  /* time of the latest login */
	int signal;	   /* the first one; 0: none */
	bool leaves;	   /* without collecting the run */
	struct error gone; /* why the run directory is no longer this run's; empty: it is */
};

/* Another run may have taken the path, so nothing must be written there any more. */
bool follower_is_gone(struct follower *follower);
/* Lets the command return that has started this process in the background. */
void follower_detach(struct follower *follower);
bool follower_is_silent(const struct follower *follower);
void follower_status(void *arg, struct json *out);
void follower_stop(void *arg, double grace_s, bool now);
/* Closing the terminal or shutting down must not stop the run, so only Ctrl-C does. */
void follower_take_signals(struct follower *follower);
/* Exchanges messages with the coordinator, without blocking. */
void follower_exchange(struct follower *follower);
/* Called during every wait; see output_stream.waits. */
int follower_tick(void *arg, double seconds, struct error *err);
/* Starts the agent `watch` unless it runs. Only the process that has started a script shows its
 * earlier output. */
int follower_attach(struct follower *follower);

#endif

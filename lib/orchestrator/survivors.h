/*
 * Workers that have left a view of a run (see lib/protocol/view.h) and wait for the next one, and
 * the connections to their hosts. They get heartbeats until then.
 */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_SURVIVORS_H
#define DSTRAIN_LIB_ORCHESTRATOR_SURVIVORS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/provision/host_session.h"

struct channel;
struct error;
struct heartbeat;
struct host;
struct hosts;
struct view_state_source;
struct view_kept;

/* Zeroed is valid and empty. The hosts of all views are borrowed until its release. */
struct survivors {
	struct host_sessions sessions;
	struct channel *channels; /* [count] */
	size_t count;
	struct heartbeat *heartbeat; /* serves the channels; NULL: there are none */
	char mark[17];		     /* of all workers of the run; "": none was started */
};

/* Adds the workers that have left their view, and the sessions of hosts that answer. The others
 * stay. */
void survivors_take(struct survivors *survivors, struct host_sessions *sessions,
		    struct channel *channels, size_t count);
/* Moves the session with a host to *out, if there is one. */
void survivors_give_session(struct survivors *survivors, struct host_session *out);
/* Moves the worker with the newest state on that host to *out; false: there is none left. */
bool survivors_give_worker(struct survivors *survivors, const struct host *host,
			   struct channel *out);
/* The newest step that a worker on these hosts (NULL: on any) has kept; 0: none has. */
uint64_t survivors_step(const struct survivors *survivors, const struct hosts *hosts);
/* Stops the heartbeats, so that the caller can use the channels. */
void survivors_hold(struct survivors *survivors);
/* After survivors_hold: the best state on the host of that name (NULL: on any), and its worker. */
const struct view_kept *survivors_newest(const struct survivors *survivors, const char *host,
					 struct channel **worker);
void survivors_dismiss(struct survivors *survivors); /* ends the workers */
void survivors_release(struct survivors *survivors); /* and the sessions */

/*
 * Decides how the ranks of a view get what was kept of the last one, from what each of its workers
 * reported. `replicated`: all ranks had the same weights after each step. Returns the step to go on
 * from, or 0 if none has kept its state.
 */
uint64_t survivors_divide(struct view_state_source *out, const struct channel *channels,
			  size_t count, uint32_t world, bool replicated);

#endif

/*
 * Workers that have left a view of a run (see lib/protocol/view.h) and are waiting for the next,
 * with the connections to their hosts. They keep receiving heartbeats while they wait.
 */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_SURVIVORS_H
#define DSTRAIN_LIB_ORCHESTRATOR_SURVIVORS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/provision/connection/host_session.h"

struct channel;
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
	char mark[17];		     /* run marker shared by all workers; "": none was started */
};

/* Takes over the workers that have left their view and the sessions of reachable hosts. The caller
 * keeps the rest. */
void survivors_take(struct survivors *survivors, struct host_sessions *sessions,
		    struct channel *channels, size_t count);
/* Moves the worker with the newest state on that host to *out; false: there is none left. */
bool survivors_give_worker(struct survivors *survivors, const struct host *host, uint32_t slot,
			   struct channel *out);
/* Returns the latest step retained by a worker on these hosts (NULL: any host), or 0. */
uint64_t survivors_step(const struct survivors *survivors, const struct hosts *hosts);
/* Stops the heartbeats, so that the caller can use the channels. */
void survivors_hold(struct survivors *survivors);
/* Returns the best state on the named host (NULL: any host), and its worker. Call it after
 * survivors_hold. */
const struct view_kept *survivors_newest(const struct survivors *survivors, const char *host,
					 struct channel **worker);
void survivors_dismiss(struct survivors *survivors); /* shuts the workers down */
void survivors_release(struct survivors *survivors); /* also closes the sessions */

/*
 * Decides, from the workers' reports, which retained state each rank of the next view starts from.
 * `replicated`: all ranks had the same weights after each step. Returns the step to resume from, or
 * 0 if no worker has retained state.
 */
uint64_t survivors_divide(struct view_state_source *out, const struct channel *channels,
			  size_t count, uint32_t world, bool replicated);

#endif

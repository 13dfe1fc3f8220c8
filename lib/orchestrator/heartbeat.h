/* Exchanges heartbeats with the workers and serves control clients, even while the main thread is
 * blocked on a disk or a host. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_HEARTBEAT_H
#define DSTRAIN_LIB_ORCHESTRATOR_HEARTBEAT_H

#include <stddef.h>

struct channel;
struct error;
struct control_server;
struct heartbeat;

/* Serves channels[0 .. *count) and `server` (may be NULL), all borrowed. A background thread uses
 * them only between heartbeat_away and heartbeat_back. Preserves the caller's signal mask. */
struct heartbeat *heartbeat_new(struct channel *channels, const size_t *count,
				struct control_server *server, struct error *err);
/* Queues a heartbeat for each worker that has been sent nothing for CONTROL_BEAT_S. Returns the
 * time at which the next heartbeat is due. */
double heartbeat_beat(struct heartbeat *heartbeat);
/* Sends due heartbeats, reads available input and replies to control clients; never blocks. */
void heartbeat_serve(struct heartbeat *heartbeat);
void heartbeat_away(struct heartbeat *heartbeat); /* hands over to the background thread */
void heartbeat_back(struct heartbeat *heartbeat);
void heartbeat_free(struct heartbeat *heartbeat); /* may be NULL */

#endif

/* Exchanges heartbeats with the workers and serves control clients, also while the main thread
 * waits for a disk or a host. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_HEARTBEAT_H
#define DSTRAIN_LIB_ORCHESTRATOR_HEARTBEAT_H

#include <stddef.h>

struct channel;
struct error;
struct control_server;
struct heartbeat;

/* Serves channels[0 .. *count) and `server` (may be NULL), all borrowed. Only the caller uses them,
 * except between heartbeat_away and heartbeat_back. Does not change the caller's signal mask. */
struct heartbeat *heartbeat_new(struct channel *channels, const size_t *count,
				struct control_server *server, struct error *err);
/* Queues a heartbeat for workers that were sent nothing for CONTROL_BEAT_S; returns the due time of
 * the next one. */
double heartbeat_beat(struct heartbeat *heartbeat);
/* Sends due heartbeats, reads available input and answers control clients; never blocks. */
void heartbeat_serve(struct heartbeat *heartbeat);
void heartbeat_away(struct heartbeat *heartbeat); /* heartbeats continue without the caller */
void heartbeat_back(struct heartbeat *heartbeat);
void heartbeat_free(struct heartbeat *heartbeat); /* may be NULL */

#endif

/*
 * Tracks the progress of asynchronous ranks and schedules their cuts (global pauses). Rank 0
 * counts the steps of all ranks, broadcasts the count periodically, and announces a cut when one
 * is due. Messages are also counted, so that a cut can wait until all have been served.
 */
#ifndef DSTRAIN_RUNTIME_PACE_H
#define DSTRAIN_RUNTIME_PACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/sync/core/strategy.h"

struct pace;

struct pace *pace_new(struct net *net, const struct group *world, const struct sync_budget *budget,
		      bool lockstep);
void pace_free(struct pace *pace); /* may be NULL */

/* Counts a step of this rank. */
int pace_step(struct pace *pace, struct error *err);
/* Handles a message with a tag of SYNC_TAG_END or above, on the progress thread. */
void pace_serve(struct pace *pace, int peer, uint64_t tag, const void *bytes, size_t length);
void pace_sent(struct pace *pace);		   /* call before sending a strategy's message */
void pace_served(struct pace *pace);		   /* call after serving a strategy's message */
void pace_wake(struct pace *pace);		   /* wakes a rank that waits in pace_wait */
void pace_wake_at(struct pace *pace, double time); /* pace_wait returns once, at that time */

/* Returns the wake-up count; read it before checking a condition. Sets *cut if a cut is due. */
uint64_t pace_wakes(struct pace *pace, bool *cut);
/* Returns true if rank 0 has acknowledged enough of this rank's steps to allow another. */
bool pace_may_step(struct pace *pace);
/* Sleeps until the wake-up count exceeds `wakes` or a cut is due. Fails if a peer is lost. */
int pace_wait(struct pace *pace, uint64_t wakes, struct error *err);

/* Collective. Waits until every message sent has been served. */
int pace_settle(struct pace *pace, struct error *err);
/* Starts the due cut and returns its actions. End it once all ranks have started it; rank 0
 * announces no other cut until then. */
struct sync_cut pace_begin_cut(struct pace *pace);
void pace_end_cut(struct pace *pace);
size_t pace_progress(struct pace *pace);

#endif

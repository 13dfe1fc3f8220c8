/*
 * Asynchronous ranks: their progress, and the cuts at which they meet. Rank 0 counts the steps of
 * all ranks, reports the count from time to time, and calls a cut when enough are done. Messages
 * are counted, too, so that a cut can wait until all of them have been served.
 */
#ifndef DSTRAIN_RUNTIME_PACE_H
#define DSTRAIN_RUNTIME_PACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/sync/core/sync.h"

struct pace;

struct pace *pace_new(struct net *net, const struct group *world, const struct sync_budget *budget);
void pace_free(struct pace *pace); /* may be NULL */

/* Counts a step of this rank. */
int pace_step(struct pace *pace, struct error *err);
/* A message of `peer` with a tag from SYNC_TAG_END on; on the progress thread. */
void pace_serve(struct pace *pace, int peer, uint64_t tag, const void *bytes, size_t length);
void pace_sent(struct pace *pace);   /* called before a message of the strategy is sent */
void pace_served(struct pace *pace); /* called after one was received and processed */
void pace_wake(struct pace *pace);   /* wakes a rank that waits in pace_wait */

/* The number of wake-ups, to be read before checking a condition; *cut: whether a cut is due. */
uint64_t pace_wakes(struct pace *pace, bool *cut);
/* True if rank 0 has counted enough of this rank's steps for it to take another one. */
bool pace_may_step(struct pace *pace);
/* Sleeps until the number of wake-ups exceeds `wakes`, a cut is due, or a peer is lost: -1. */
int pace_wait(struct pace *pace, uint64_t wakes, struct error *err);

/* A collective: waits until all messages sent have been served. */
int pace_settle(struct pace *pace, struct error *err);
/* Begins the cut that is due, and returns its purpose. It ends once all ranks have begun it: rank 0
 * calls no other one before. */
struct sync_cut pace_begin_cut(struct pace *pace);
void pace_end_cut(struct pace *pace);
size_t pace_progress(struct pace *pace);

#endif

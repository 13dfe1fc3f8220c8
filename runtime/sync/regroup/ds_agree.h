/*
 * Two-phase commit for switching all ranks to a new schedule at the same step. Rank 0 proposes a
 * schedule and a step. A rank votes yes if it has not yet formed its group for that step, and
 * then does not form it before the decision arrives. The schedule changes only if all ranks vote
 * yes. No rank can miss a change, and ranks rarely wait, because the step is a few periods
 * ahead.
 */
#ifndef DSTRAIN_RUNTIME_DS_AGREE_H
#define DSTRAIN_RUNTIME_DS_AGREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct ds_agree;
struct error;
struct group;
struct net;
struct schedule;

enum { DS_PHASES = 64 }; /* maximum phases of a proposed schedule */

/* Borrows both arguments. */
struct ds_agree *ds_agree_new(struct net *net, const struct group *world);
void ds_agree_free(struct ds_agree *agree); /* may be NULL */

/* On rank 0, proposes a copy of `schedule` starting at step `from`, which should be far enough
 * ahead for the proposal to arrive. Replaces any pending proposal. */
int ds_agree_propose(struct ds_agree *agree, const struct schedule *schedule, uint64_t from,
		     struct error *err);
/* On rank 0, returns true if a rank received the proposal too late. */
bool ds_agree_was_refused(struct ds_agree *agree);
/* Handles a message on the progress thread. Returns false if the tag is not this module's. */
bool ds_agree_serve(struct ds_agree *agree, int peer, uint64_t tag, const void *bytes,
		    size_t length);

/*
 * Call before forming a step's group, in ascending step order. Returns 1 if *schedule was
 * replaced and 0 otherwise. Waits for a pending decision that affects this step.
 */
int ds_agree_pass(struct ds_agree *agree, uint64_t step, struct schedule *schedule,
		  struct error *err);

/*
 * The checkpoint record has ds_agree_record_size floats. It holds the current schedule (NULL:
 * the initial schedule) and any accepted future schedule. Restoring sets *schedule if the record
 * has one, and fails if the record is invalid.
 */
size_t ds_agree_record_size(const struct ds_agree *agree);
void ds_agree_save(struct ds_agree *agree, const struct schedule *in_force, float *record);
int ds_agree_restore(struct ds_agree *agree, const float *record, struct schedule *schedule,
		     bool *replaced, struct error *err);

#endif

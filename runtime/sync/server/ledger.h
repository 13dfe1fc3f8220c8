/*
 * The clocks of a parameter server. A shard holder records every worker's steps, to decide
 * whether an update is new and when to reply. A worker's clock is its last step number. It
 * starts the next step after the reply to its last update, or to the previous update if
 * computation overlaps communication. Replies are delayed so that no two clocks differ by more
 * than `bound`. This module does no I/O; tests/extended/spin/ssp.pml models it.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_SERVER_LEDGER_H
#define DSTRAIN_RUNTIME_SYNC_SERVER_LEDGER_H

#include <stddef.h>
#include <stdint.h>

/* The caller owns the arrays [workers], which are all that a checkpoint needs. */
struct ledger {
	size_t workers;
	uint64_t *clock;   /* clock of the last update received */
	uint64_t *pending; /* clock of an update that awaits a reply; 0: none */
	size_t bound;	   /* staleness bound; 0: always reply immediately */
	size_t ahead;	   /* steps that a worker may start before the reply */
};

enum ledger_entry {
	LEDGER_NEW,
	LEDGER_SEEN, /* a duplicate: already applied, but needs another reply */
	LEDGER_GAP   /* an earlier update is missing */
};

/* Records an update of `worker` with the clock `clock`. */
enum ledger_entry ledger_enter(struct ledger *ledger, size_t worker, uint64_t clock);
uint64_t ledger_slowest(const struct ledger *ledger);
/* Returns the clock of an update that may get its reply now and marks it as replied, or 0. */
uint64_t ledger_reply(struct ledger *ledger, size_t worker);

#endif

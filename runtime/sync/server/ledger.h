/*
 * Clocks of a parameter server: a holder's record of the other ranks' steps, which decides whether
 * an update is new and when it may be answered. A rank's clock is the number of its last step; it
 * begins the next one once it has the answer to its last update, or to the one before if
 * computation overlaps with the exchange. An answer waits until the slowest rank is near enough
 * that no two clocks ever differ by more than `bound`. Plain data, no I/O; tests/spin/ssp.pml is a
 * model of it.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_SERVER_LEDGER_H
#define DSTRAIN_RUNTIME_SYNC_SERVER_LEDGER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The caller owns the arrays [workers], which are all that a checkpoint needs. */
struct ledger {
	size_t workers;
	uint64_t *clock;   /* clock of the last update received */
	uint64_t *pending; /* clock of an unanswered update; 0: none */
	size_t bound;	   /* staleness bound; 0: all updates are answered at once */
	size_t ahead;	   /* steps begun without the answer to the last update */
};

enum ledger_entry {
	LEDGER_NEW,
	LEDGER_SEEN, /* a duplicate: already applied, to be answered again */
	LEDGER_GAP   /* an earlier update is missing */
};

/* Records an update of `worker` with the clock `clock`. */
enum ledger_entry ledger_enter(struct ledger *ledger, size_t worker, uint64_t clock);
uint64_t ledger_slowest(const struct ledger *ledger);
/* The clock of an update that may be answered now, which then counts as answered; 0: none. */
uint64_t ledger_reply(struct ledger *ledger, size_t worker);

#endif

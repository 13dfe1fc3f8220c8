/* Clocks of a parameter server: order of updates and of replies. */
#include "runtime/sync/server/ledger.h"

enum ledger_entry ledger_enter(struct ledger *ledger, size_t worker, uint64_t clock)
{
	if (clock > ledger->clock[worker] + 1)
		return LEDGER_GAP;
	if (clock <= ledger->clock[worker]) {
		if (ledger->pending[worker] == 0)
			ledger->pending[worker] = ledger->clock[worker];
		return LEDGER_SEEN;
	}
	ledger->clock[worker] = ledger->pending[worker] = clock;
	return LEDGER_NEW;
}

uint64_t ledger_slowest(const struct ledger *ledger)
{
	uint64_t least = ledger->clock[0];

	for (size_t w = 1; w < ledger->workers; w++)
		if (ledger->clock[w] < least)
			least = ledger->clock[w];
	return least;
}

/* The reply to step c lets a rank begin step c + 1 + ahead, which its clock then shows. */
uint64_t ledger_reply(struct ledger *ledger, size_t worker)
{
	uint64_t clock = ledger->pending[worker];

	if (clock == 0 ||
	    (ledger->bound && clock + 1 + ledger->ahead > ledger_slowest(ledger) + ledger->bound))
		return 0;
	ledger->pending[worker] = 0;
	return clock;
}

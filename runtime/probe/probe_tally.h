/* Estimates a flow's rate and its confidence interval from the bytes received in a sliding window.
 */
#ifndef DSTRAIN_RUNTIME_PROBE_PROBE_TALLY_H
#define DSTRAIN_RUNTIME_PROBE_PROBE_TALLY_H

#include <stdbool.h>
#include <stddef.h>

enum { PROBE_MARKS = 128 };

/* Totals at the arrival of a message. */
struct probe_mark {
	double at, bytes;
	size_t messages;
};

/* Set the first four fields and zero the rest. */
struct probe_tally {
	double seconds; /* window duration; extended if it contains too few bytes */
	double rtt_s;	/* round-trip time of the idle path */
	int streams;
	bool cold;    /* the connections have carried no flow yet */
	double began; /* first arrival */
	struct probe_mark total;
	struct probe_mark marks[PROBE_MARKS]; /* [count] the latest, oldest first */
	size_t count;
};

/* Adds a message. Returns true if the rate is ready: it was steady throughout the window, or has
 * had enough time to settle. */
bool probe_tally_add(struct probe_tally *tally, double now, size_t bytes);
double probe_tally_rate(const struct probe_tally *tally); /* bytes per second */
/* Returns the relative half-width of the rate's 95% confidence interval; 1 with too few messages.
 */
double probe_tally_spread(const struct probe_tally *tally);

#endif

/* Simulated hosts that are available only at certain times of day. */
#ifndef DSTRAIN_LIB_SCHEDULE_CAPACITY_H
#define DSTRAIN_LIB_SCHEDULE_CAPACITY_H

#include <stddef.h>

#include "lib/config/owner.h"

/* Hosts that others lend in addition to our own. */
struct capacity_loans {
	size_t hosts, each;  /* maximum number of hosts, and slots per host */
	double from_h, to_h; /* hours in which all are lent; equal: use `low` and `high` */
	double low, high;    /* fraction lent at 16:00 and at 4:00 */
};

/* A host whose owner lets others use it at some hours. */
struct capacity_owned {
	struct owner owner;
	size_t slots;
};

/* Times are in seconds since an arbitrary midnight. */
size_t capacity_lent(const struct capacity_loans *loans, double now); /* hosts */
/* Returns the slots that owners need at time `now`. */
size_t capacity_away(const struct capacity_owned *owned, size_t count, double now);
/* Returns the fewest slots that are unavailable during any window of `span_s` seconds. */
size_t capacity_least_away(const struct capacity_owned *owned, size_t count, double span_s);

#endif

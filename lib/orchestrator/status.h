/* Formats the status of a run as JSON, with the same fields during and after the run. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_STATUS_H
#define DSTRAIN_LIB_ORCHESTRATOR_STATUS_H

#include <stdint.h>

struct channel;
struct json;
struct progress_totals;

void status_add_totals(struct json *to, const struct progress_totals *totals);
/* Appends an object to the array `ranks`. */
void status_add_rank(struct json *ranks, uint32_t rank, const struct channel *channel,
		     const char *state);

#endif

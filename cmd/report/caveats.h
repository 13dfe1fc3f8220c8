/* Warnings about scores that are optimistic, or that cannot be compared between runs. */
#ifndef DSTRAIN_CMD_REPORT_CAVEATS_H
#define DSTRAIN_CMD_REPORT_CAVEATS_H

#include <stdbool.h>
#include <stddef.h>

struct subject;

/* Zeroed is valid and empty. */
struct caveats {
	char **texts;
	size_t count;
	bool test_differs, loss_differs; /* between runs that have scores */
};

/* Finds runs that may have been tested on training samples, and runs whose data, code or loss
 * function differ from the first run's. */
void caveats_find(struct caveats *out, const struct subject *runs, size_t count);
void caveats_release(struct caveats *caveats);

#endif

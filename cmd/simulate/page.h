/* A simulation as one HTML page. */
#ifndef DSTRAIN_CMD_SIMULATE_PAGE_H
#define DSTRAIN_CMD_SIMULATE_PAGE_H

#include <stddef.h>

struct buf;
struct simulation_outcome;
struct scenario;

/* `notes` lists the assumptions, one per line. */
void simulate_page(const struct scenario *scenario, const struct simulation_outcome *outcomes,
		   size_t count, const char *notes, struct buf *out);

#endif

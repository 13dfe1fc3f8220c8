/*
 * Writes the checkpoints that arrive from workers. After a failed write, it keeps their data in
 * memory and retries. Beyond a limit it blocks instead, so that the workers keep the rest.
 */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_SAVER_H
#define DSTRAIN_LIB_ORCHESTRATOR_SAVER_H

#include "lib/base/error.h"
#include "lib/protocol/control.h"

struct alerts;
struct collect;
struct halt;
struct heartbeat;

/* A chunk of a file or, if it has no name, the end of one rank's part. */
struct saver_item {
	struct control_chunk chunk;
	double elapsed_s; /* for the manifest, like `best` */
	struct best best;
};

/* Set the first four fields, which are borrowed, and zero the rest. */
struct saver {
	struct collect *collect;
	struct heartbeat *heartbeat; /* held by the caller; serves the workers during all waits */
	struct halt *halt;	     /* a stop limits any wait to its grace period */
	struct alerts *alerts;	     /* may be NULL */
	struct saver_item *items;    /* [first, count) are unwritten; count is 0 if none is */
	size_t first, count;
	size_t bytes, most_bytes; /* in memory */
	struct error why;	  /* of the latest failure */
	double failed;		  /* its time; 0: none so far */
};

/* All three fail only if a retry cannot help, or if they give up waiting; then they discard the
 * unwritten items. The item's bytes must stay in place while the heartbeat reads further input. */
int saver_add(struct saver *saver, const struct saver_item *item, struct error *err);
int saver_retry(struct saver *saver, struct error *err); /* does not wait */
int saver_wait(struct saver *saver, struct error *err);	 /* until everything is written */
void saver_release(struct saver *saver);		 /* discards the unwritten items */

#endif

/* Finds and removes what runs left on a host: the cache, stale sockets, orphaned workers. */
#ifndef DSTRAIN_LIB_PROVISION_CLEAN_H
#define DSTRAIN_LIB_PROVISION_CLEAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct host;

enum clean_kind {
	CLEAN_PROGRAM,	/* program in the cache */
	CLEAN_DATA,	/* data file in the cache, complete or not */
	CLEAN_SNAPSHOT, /* copy of the user's directory, for one run */
	CLEAN_SOCKET,	/* stale socket, without a listener */
	CLEAN_WORKER,	/* orphaned worker: its run is gone */
	CLEAN_BUSY,	/* a worker of an active run: its host is left unchanged */
	CLEAN_ORPHAN,	/* the same for a worker that waits for another orchestrator */
	CLEAN_LEASE,	/* the same for a worker on another host that shares the cache */
	CLEAN_KEPT,	/* a file in the cache that is not proven to be dstrain's */
	CLEAN_KINDS
};

struct clean_item {
	enum clean_kind kind;
	uint64_t bytes;
	char *what; /* path, or "pid 12 (dstrain-1a2b3c4), started from 10.0.0.5"; owned */
};

/* Items found on one host, and, unless `busy`, removed. Zeroed is valid. */
struct clean_result {
	struct clean_item *items;
	size_t count;
	uint64_t bytes;
	bool busy; /* it has an active run, so nothing was removed */
};

struct clean_order {
	bool dry;   /* only list */
	bool force; /* also on a host with an active run */
};

/*
 * Runs one script on the host, over SSH or, for a local one, with /bin/sh here (from the main
 * thread only). The script touches only files that dstrain created, and processes that execute
 * our file, by their start time. Needs no installation on the host.
 */
int clean_host(const struct host *host, const struct clean_order *order, struct clean_result *out,
	       struct error *err);
void clean_result_release(struct clean_result *result);

#endif

/* Finds and removes what runs left on a host: the cache, stale sockets, orphaned workers. */
#ifndef DSTRAIN_LIB_PROVISION_CONNECTION_CLEAN_H
#define DSTRAIN_LIB_PROVISION_CONNECTION_CLEAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct host;

enum clean_kind {
	CLEAN_PROGRAM,	   /* cached dstrain binary */
	CLEAN_DATA,	   /* data file in the cache, complete or not */
	CLEAN_SNAPSHOT,	   /* copy of the user's directory, for one run */
	CLEAN_ENVIRONMENT, /* Python environment, or a lock or wheel for one */
	CLEAN_SOCKET,	   /* stale socket, without a listener */
	CLEAN_WORKER,	   /* orphaned worker: its run is gone */
	CLEAN_BUSY,	   /* worker of an active run; its host is left unchanged */
	CLEAN_ORPHAN,	   /* like BUSY, for a worker that is waiting to be adopted */
	CLEAN_LEASE,	   /* like BUSY, for a worker on another host that shares the cache */
	CLEAN_KEPT,	   /* file in the cache that dstrain may not have created */
	CLEAN_IN_USE,	   /* Python environment that a process uses or builds */
	CLEAN_SLOT,	   /* lock file of a slot or GPU that no process holds */
	CLEAN_RUN,	   /* run directory of an unattended run */
	CLEAN_UNCOLLECTED, /* the same without `force`, which stays; `what` is its name */
	CLEAN_BACKUP,	   /* frozen outputs or checkpoints of a run */
	CLEAN_NEEDED,	   /* BACKUP or SNAPSHOT that stays, because it may be the last copy */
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
	bool force; /* clean even hosts with an active run */
};

/*
 * Runs one cleanup script on the host, over SSH or, for a local host, with /bin/sh (main thread
 * only). The script touches only files that dstrain created and processes that run the cached
 * binary, identified by pid and start time. Nothing needs to be installed on the host.
 */
int clean_host(const struct host *host, const struct clean_order *order, struct clean_result *out,
	       struct error *err);
void clean_result_release(struct clean_result *result);

#endif

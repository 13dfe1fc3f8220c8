/*
 * The data files of an upload in this host's cache directory:
 *   data/DIGEST            a verified file; workers that use it hold a shared lock on it
 *   data/DIGEST.part       its beginning; the one process that writes it holds an exclusive lock
 *   origins/ORIGIN.DIGEST  records that the file is a version of a path on a user's machine
 * The locks also work between hosts that share the directory.
 */
#ifndef DSTRAIN_RUNTIME_AGENT_CACHE_STORE_H
#define DSTRAIN_RUNTIME_AGENT_CACHE_STORE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/system/digest.h"

struct error;
struct json;

struct store_file {
	char digest[DIGEST_HEX], origin[DIGEST_HEX];
	char *path, *partial_path;
	uint64_t bytes;
	_Atomic uint64_t held; /* bytes received so far; read by other threads */
	bool complete;
	bool is_received; /* this process has verified it, and never asks for it again */
	bool is_wanted;	  /* otherwise it is only served, if it exists */
	bool dated; /* programs may write to it, so it counts only while it has its snapshot_time */
	struct digest *sum; /* running digest, if this claim wrote all held bytes; else NULL */
	atomic_int partial; /* descriptor of the partial file, if this process locked it; or -1 */
	/* While another process writes the file: its modification time, and when that changed. */
	double stamp, stamp_changed;
};

struct cache_store {
	char *directory;
	struct store_file *files;
	size_t count;
};

/* `files` is a list of {digest, origin, bytes, dated}. Records their origins, and removes partial
 * files that were abandoned long ago. In the store of a backup, `wanted` replaces `origin`. */
int cache_store_open(struct cache_store *store, const char *directory, const struct json *files,
		     struct error *err);
/* Locks the missing files that no other process is writing. Fails if such a process hangs. */
int cache_store_claim(struct cache_store *store, struct error *err);
void cache_store_unclaim(struct cache_store *store);
/* Signals to waiting processes that this process is alive. Thread-safe. */
void cache_store_touch(const struct cache_store *store);

/* Lists other versions of the files as {file, digest, bytes}; `bytes` is 0 unless it is complete.
 */
struct json *cache_store_versions(const struct cache_store *store);
/* Starts a claimed file with a copy of the version `digest`, which is a prefix of it. */
void cache_store_extend(const struct cache_store *store, struct store_file *file,
			const char *digest);
/* Removes the version `digest` of a file, unless a process or another origin uses it. */
void cache_store_remove(const struct cache_store *store, const struct store_file *file,
			const char *digest);

/* Appends to a claimed file. On failure the partial file is removed. */
int store_file_append(struct store_file *file, const void *bytes, size_t length, struct error *err);
/* Completes a claimed file. Returns 1 if its digest matches; otherwise removes it and returns 0. */
int store_file_verify(struct store_file *file, struct error *err);

#endif

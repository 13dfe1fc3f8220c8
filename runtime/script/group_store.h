/* The keys and values behind a script's torch.distributed.Store. Not thread-safe. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_GROUP_STORE_H
#define DSTRAIN_RUNTIME_SCRIPT_GROUP_STORE_H

#include <stddef.h>

struct buf;
struct group_store_entry;

struct group_store {
	struct group_store_entry *entries;
	size_t count;
};

/* Runs a query: u8 operation, then key, value and expected value as in wire_put_bytes. Appends to
 * `answer` a byte that is 1 if the operation succeeded, and then its result. */
void group_store_query(struct group_store *store, const void *query, size_t length,
		       struct buf *answer);
void group_store_release(struct group_store *store);

#endif

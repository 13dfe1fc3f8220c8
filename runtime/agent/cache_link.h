/* A TLS connection between two hosts of an upload or an unattended run. Calls block until their
 * deadline. */
#ifndef DSTRAIN_RUNTIME_AGENT_CACHE_LINK_H
#define DSTRAIN_RUNTIME_AGENT_CACHE_LINK_H

#include <stdbool.h>

#include "lib/protocol/block.h"

struct tls;
struct tls_setup;

struct cache_link {
	int fd;
	struct tls *tls;
	struct block_reader reader;
};

/* Returns the settings for a key in hexadecimal, or NULL. */
struct tls_setup *cache_link_setup(const char *hex, struct error *err);
/* Takes ownership of the connected socket, and authenticates the peer. NULL on failure. */
struct cache_link *cache_link_new(int fd, struct tls_setup *setup, bool dials, double deadline,
				  struct error *err);
int cache_link_write(struct cache_link *link, const struct buf *bytes, struct error *err);
int cache_link_send(struct cache_link *link, struct json *message,
		    struct error *err); /* frees it */
/* Waits until block_peek returns a block. */
int cache_link_peek(struct cache_link *link, struct block *block, double deadline,
		    struct error *err);
/* Returns the next block, which must be a message; NULL on failure. Caller frees. */
struct json *cache_link_receive(struct cache_link *link, double deadline, struct error *err);
void cache_link_free(struct cache_link *link); /* may be NULL */

#endif

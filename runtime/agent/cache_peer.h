/*
 * Transfers cached files between hosts over TLS, with the upload's key. Both ends of a tree edge
 * dial, so either may be behind NAT; the receiver uses the first connection that succeeds. A file
 * is forwarded while it is still being received.
 */
#ifndef DSTRAIN_RUNTIME_AGENT_CACHE_PEER_H
#define DSTRAIN_RUNTIME_AGENT_CACHE_PEER_H

#include <stdint.h>

struct cache_link;
struct cache_peers;
struct cache_store;
struct error;
struct json;

/*
 * Starts to serve the store, which is borrowed until the process ends. `request` has the `key`,
 * this host's `id`, and `network`, `data_addr` and `ports` to listen on. With `program`, every peer
 * receives this program as a gzip file instead. Adds `address` and `port` to `reply` if it can
 * listen.
 */
struct cache_peers *cache_peers_new(const struct cache_store *store, const struct json *request,
				    struct json *reply, struct error *err);
void cache_peers_close_port(struct cache_peers *peers);

/* Begins a round, and dials the `children` in the background. Each has an `id` and `addresses`, a
 * list of {address, port}. */
void cache_peers_begin(struct cache_peers *peers, uint64_t round, const struct json *children);
/* Ends the round: this host stops receiving, and disconnects children that are still waiting. */
void cache_peers_end(struct cache_peers *peers);

/* Connects to `parent` and requests the missing bytes of `files`, a list of indices. They arrive in
 * order, with empty keepalive messages while the parent is itself waiting for data. */
struct cache_link *cache_peers_request(struct cache_peers *peers, const struct json *parent,
				       const struct json *files, struct error *err);

#endif

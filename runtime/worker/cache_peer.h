/*
 * Passes cached files between hosts, over TLS with the upload's key, as between ranks. Both ends
 * of an edge of the tree dial, so one of them may be behind NAT; the receiver uses the first
 * connection that succeeds. A file is served while it still arrives.
 */
#ifndef DSTRAIN_RUNTIME_WORKER_CACHE_PEER_H
#define DSTRAIN_RUNTIME_WORKER_CACHE_PEER_H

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

/* Begins a round, and dials the `children`, a list of {id, addresses, port}, in the background. */
void cache_peers_begin(struct cache_peers *peers, uint64_t round, const struct json *children);
/* Ends it: this host receives nothing more, and children that wait for more are disconnected. */
void cache_peers_end(struct cache_peers *peers);

/* Connects to `parent` and requests the missing bytes of `files`, a list of indices. They arrive in
 * order, with empty messages in between while the parent waits for them itself. */
struct cache_link *cache_peers_request(struct cache_peers *peers, const struct json *parent,
				       const struct json *files, struct error *err);

#endif

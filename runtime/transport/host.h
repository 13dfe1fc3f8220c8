/*
 * Sets up shared memory between the ranks of a host. The lowest rank creates the memory and passes
 * it to the others through a socket in a private directory. The ranks agree on every step over
 * their existing connections, so that either all of them share memory or none does.
 */
#ifndef DSTRAIN_RUNTIME_HOST_H
#define DSTRAIN_RUNTIME_HOST_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct host_memory;
struct net_env;
struct net_shared;
struct pipe_end;
struct pipe_sleeper;

/* Existing link to another rank of the host: blocking, ordered, authenticated. */
struct host_link {
	int (*send_to)(void *arg, int peer, const void *bytes, size_t length, struct error *err);
	int (*receive_from)(void *arg, int peer, void *bytes, size_t length, struct error *err);
	void *arg;
};

/*
 * Ranks with equal net_peer.host are on the same host. Sets *out to NULL if this rank is alone, or
 * if the ranks cannot share memory, in which case the reason is logged. Returns -1 if the link
 * fails. Each message takes at most env->timeout_s. `env` is borrowed for the call.
 */
int host_share_memory(struct host_memory **out, const struct net_env *env,
		      const struct host_link *link, struct error *err);
void host_free(struct host_memory *memory); /* may be NULL */

const struct net_shared *host_shared(const struct host_memory *memory);
/* This rank's sleep state, and the eventfd by which the others wake it. */
struct pipe_sleeper *host_sleeper(const struct host_memory *memory);
int host_wake_fd(const struct host_memory *memory);
/* The two new pipes between this rank and `peer`; false: it is on another host. */
bool host_pipes(const struct host_memory *memory, int peer, struct pipe_end *in,
		struct pipe_end *out);

#endif

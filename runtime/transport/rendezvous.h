/*
 * Connects a rank to its peers, and resumes broken connections while both hosts are up; route.h has
 * the per-peer policy. Unauthenticated clients are refused, and cannot block the rendezvous or
 * delay it for long.
 */
#ifndef DSTRAIN_RUNTIME_RENDEZVOUS_H
#define DSTRAIN_RUNTIME_RENDEZVOUS_H

struct error;
struct rendezvous;
struct route_env;

/* Copies `shared`, and borrows its pointers until rendezvous_free. Owns the listening socket. */
struct rendezvous *rendezvous_new(const struct route_env *shared);
/* Blocks until all peers are connected, one is unreachable, or net_env.timeout_s has passed. Then
 * starts a thread that resumes broken connections or, if none can be resumed, erases the TLS key.
 */
int rendezvous_connect(struct rendezvous *rendezvous, struct error *err);
void rendezvous_free(struct rendezvous *rendezvous); /* before the engine; may be NULL */

#endif

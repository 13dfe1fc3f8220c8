/*
 * Connects a rank to its peers, and resumes broken connections while both hosts are up; route.h has
 * the per-peer policy. Unauthenticated clients are refused, and cannot block the rendezvous or
 * delay it for long. Single-threaded and non-blocking.
 */
#ifndef DSTRAIN_RUNTIME_RENDEZVOUS_H
#define DSTRAIN_RUNTIME_RENDEZVOUS_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct pollfd;
struct rendezvous;
struct route_env;

/* Copies `shared`, and borrows its pointers until rendezvous_free. Owns the listening socket. */
struct rendezvous *rendezvous_new(const struct route_env *shared);
void rendezvous_free(struct rendezvous *rendezvous); /* may be NULL */

size_t rendezvous_poll_max(const struct rendezvous *rendezvous);
/* Fills `polls` and returns their number; lowers *until to the time at which rendezvous_step is due
 * without events. */
size_t rendezvous_poll(struct rendezvous *rendezvous, struct pollfd *polls, double *until);
/* Processes poll's results. -1: a peer cannot be reached, or env->timeout_s has passed since the
 * start; err has the reason. */
int rendezvous_step(struct rendezvous *rendezvous, const struct pollfd *polls, struct error *err);
size_t rendezvous_missing(const struct rendezvous *rendezvous); /* not connected yet */
bool rendezvous_stays(const struct rendezvous *rendezvous); /* there are hosts to reconnect to */
/* Begins to resume the engine's suspended connections; call it after a connection breaks. */
void rendezvous_resume(struct rendezvous *rendezvous);

#endif

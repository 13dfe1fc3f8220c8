/*
 * Connects a rank to its peers: connects to the lower ranks, with retries until they are up, and
 * accepts the higher ones. Later it resumes connections that broke while both hosts live, in the
 * same direction. Strangers are refused; they can neither block nor delay it for long. For one
 * thread; never blocks.
 */
#ifndef DSTRAIN_RUNTIME_RENDEZVOUS_H
#define DSTRAIN_RUNTIME_RENDEZVOUS_H

#include <stdbool.h>
#include <stddef.h>

struct engine;
struct error;
struct hello;
struct net_detours;
struct net_env;
struct pollfd;
struct rendezvous;
struct tls_setup;

/* Borrows all arguments until rendezvous_free, except the listening socket, which it owns. Without
 * `detours` (NULL), a peer out of reach is an error. The engine gets all connections, and
 * streams[rank], initially 1, their number. */
struct rendezvous *rendezvous_new(const struct net_env *env, const struct net_detours *detours,
				  struct tls_setup *setup, const struct hello *mine,
				  struct engine *engine, int *streams);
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
/* Begins to resume each suspended connection of the engine; call it after one broke. */
void rendezvous_resume(struct rendezvous *rendezvous);

#endif

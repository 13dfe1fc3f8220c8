/*
 * Messages in flight on emulated links: a fluid model in virtual time. Messages queue between each
 * pair of ranks; the rates of all pairs with bytes to send are max-min fair (lib/links/flow.h); a
 * message arrives after the pair's delay. Uses neither threads nor clocks.
 */
#ifndef DSTRAIN_RUNTIME_PATHS_H
#define DSTRAIN_RUNTIME_PATHS_H

#include <stdbool.h>
#include <stddef.h>

struct links;
struct links_script;
struct paths;

/* A message. The caller owns it, and must not change it between paths_post and its arrival. */
struct parcel {
	struct parcel *next;
	int from, to; /* ranks */
	size_t bytes;
	double arrives_at; /* valid once its last byte has left */
	bool left;
};

struct parcels {
	struct parcel *first, *last;
};
struct parcel *parcels_take(struct parcels *parcels); /* the first; NULL: none */

/* Rank r is on host host_of[r]. Copies all arguments; the script starts at the time `now`. `left`
 * is called for each parcel when its last byte has left, before or at its arrival. */
typedef void paths_left(void *arg, struct parcel *parcel);
struct paths *paths_new(const struct links *links, const struct links_script *script,
			const int *host_of, int world, double now, paths_left *left, void *arg);
void paths_free(struct paths *paths); /* may be NULL */

double paths_delay(const struct paths *paths, int from, int to); /* seconds, one way */

/* `now` must never decrease. Returns true if the next event may precede the last paths_next result.
 */
bool paths_post(struct paths *paths, struct parcel *parcel, double now);
double paths_next(const struct paths *paths); /* time of the next event; INFINITY: none */
/* Processes all events until `now`; adds arrivals to `arrived`. */
void paths_advance(struct paths *paths, double now, struct parcels *arrived);
/* Cancels a message; false: it has arrived. */
bool paths_remove(struct paths *paths, struct parcel *parcel, double now);

#endif

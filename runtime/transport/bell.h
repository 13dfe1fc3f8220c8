/* Wakes a thread that sleeps in poll. A ring before it sleeps prevents the sleep. */
#ifndef DSTRAIN_RUNTIME_BELL_H
#define DSTRAIN_RUNTIME_BELL_H

#include <stdatomic.h>
#include <stdbool.h>

struct error;
struct pollfd;

enum { BELL_AWAKE, BELL_ASLEEP, BELL_RUNG };

struct bell {
	int fd; /* an eventfd */
	atomic_int state;
};

int bell_init(struct bell *bell, struct error *err);
void bell_ring(struct bell *bell);
/* Called before poll. False: it was rung already. */
bool bell_sleep(struct bell *bell, struct pollfd *poll);
/* Called after poll, and before checking for work. */
void bell_quiet(struct bell *bell, const struct pollfd *poll);

#endif

/* Wakes a thread that sleeps in poll. A wakeup sent before the thread sleeps is not lost. */
#ifndef DSTRAIN_RUNTIME_TRANSPORT_WAKEUP_H
#define DSTRAIN_RUNTIME_TRANSPORT_WAKEUP_H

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
/* Call before poll. Returns false if a wakeup is already pending. */
bool bell_sleep(struct bell *bell, struct pollfd *poll);
/* Call after poll, and before checking for work. */
void bell_quiet(struct bell *bell, const struct pollfd *poll);

#endif

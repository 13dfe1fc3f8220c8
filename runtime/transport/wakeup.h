/* Wakes a thread that sleeps in poll. A wakeup sent before the thread sleeps is not lost. */
#ifndef DSTRAIN_RUNTIME_TRANSPORT_WAKEUP_H
#define DSTRAIN_RUNTIME_TRANSPORT_WAKEUP_H

#include <stdatomic.h>
#include <stdbool.h>

struct error;
struct pollfd;

enum { WAKEUP_AWAKE, WAKEUP_ASLEEP, WAKEUP_PENDING };

struct wakeup {
	int fd; /* from wakeup_fd_open */
	atomic_int state;
};

/* Operations on a plain eventfd, which another process may share. */
int wakeup_fd_open(int *fd, struct error *err);
void wakeup_fd_signal(int fd);
void wakeup_fd_clear(int fd);

void wakeup_signal(struct wakeup *wakeup);
/* Call before poll. Returns false if a wakeup is already pending. */
bool wakeup_before_poll(struct wakeup *wakeup, struct pollfd *poll);
/* Call after poll, and before checking for work. */
void wakeup_after_poll(struct wakeup *wakeup, const struct pollfd *poll);

#endif

/* Wakes a thread that sleeps in poll. */
#include "runtime/transport/wakeup.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>

#include "lib/base/error.h"
#include "lib/system/log.h"

int wakeup_fd_open(int *fd, struct error *err)
{
	*fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	return *fd < 0 ? error_set(err, "cannot create an eventfd: %s", strerror(errno)) : 0;
}

void wakeup_fd_signal(int fd)
{
	if (eventfd_write(fd, 1) < 0)
		log_debug("cannot wake a thread: %s", strerror(errno));
}

void wakeup_fd_clear(int fd)
{
	eventfd_t count;

	if (eventfd_read(fd, &count) < 0 && errno != EAGAIN)
		log_debug("cannot read an eventfd: %s", strerror(errno));
}

void wakeup_signal(struct wakeup *wakeup)
{
	if (atomic_exchange(&wakeup->state, WAKEUP_PENDING) == WAKEUP_ASLEEP)
		wakeup_fd_signal(wakeup->fd);
}

bool wakeup_before_poll(struct wakeup *wakeup, struct pollfd *poll)
{
	int awake = WAKEUP_AWAKE;

	*poll = (struct pollfd){ .fd = wakeup->fd, .events = POLLIN };
	return atomic_compare_exchange_strong(&wakeup->state, &awake, WAKEUP_ASLEEP);
}

void wakeup_after_poll(struct wakeup *wakeup, const struct pollfd *poll)
{
	if (poll->revents)
		wakeup_fd_clear(wakeup->fd);
	atomic_store(&wakeup->state, WAKEUP_AWAKE);
}

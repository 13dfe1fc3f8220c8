/* Wakes a thread that sleeps in poll. */
#include "runtime/transport/wakeup.h"

#include <errno.h>
#include <poll.h>
#include <stdint.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/system/log.h"

int wakeup_init(struct wakeup *wakeup, struct error *err)
{
	wakeup->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	return wakeup->fd < 0 ? error_set(err, "cannot create an eventfd: %s", strerror(errno)) : 0;
}

void wakeup_signal(struct wakeup *wakeup)
{
	const uint64_t one = 1;

	if (atomic_exchange(&wakeup->state, WAKEUP_PENDING) == WAKEUP_ASLEEP &&
	    write(wakeup->fd, &one, sizeof(one)) < 0)
		log_debug("cannot wake a thread: %s", strerror(errno));
}

bool wakeup_before_poll(struct wakeup *wakeup, struct pollfd *poll)
{
	int awake = WAKEUP_AWAKE;

	*poll = (struct pollfd){ .fd = wakeup->fd, .events = POLLIN };
	return atomic_compare_exchange_strong(&wakeup->state, &awake, WAKEUP_ASLEEP);
}

void wakeup_after_poll(struct wakeup *wakeup, const struct pollfd *poll)
{
	uint64_t count;

	if (poll->revents && read(wakeup->fd, &count, sizeof(count)) < 0)
		log_debug("cannot read an eventfd: %s", strerror(errno));
	atomic_store(&wakeup->state, WAKEUP_AWAKE);
}

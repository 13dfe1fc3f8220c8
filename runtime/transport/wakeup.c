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

int bell_init(struct bell *bell, struct error *err)
{
	bell->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	return bell->fd < 0 ? error_set(err, "cannot create an eventfd: %s", strerror(errno)) : 0;
}

void bell_ring(struct bell *bell)
{
	const uint64_t one = 1;

	if (atomic_exchange(&bell->state, BELL_RUNG) == BELL_ASLEEP &&
	    write(bell->fd, &one, sizeof(one)) < 0)
		log_debug("cannot wake a thread: %s", strerror(errno));
}

bool bell_sleep(struct bell *bell, struct pollfd *poll)
{
	int awake = BELL_AWAKE;

	*poll = (struct pollfd){ .fd = bell->fd, .events = POLLIN };
	return atomic_compare_exchange_strong(&bell->state, &awake, BELL_ASLEEP);
}

void bell_quiet(struct bell *bell, const struct pollfd *poll)
{
	uint64_t rings;

	if (poll->revents && read(bell->fd, &rings, sizeof(rings)) < 0)
		log_debug("cannot read an eventfd: %s", strerror(errno));
	atomic_store(&bell->state, BELL_AWAKE);
}

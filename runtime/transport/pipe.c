/* A byte pipe in shared memory between two ranks of a host. Each end trusts only its own byte
 * count; values written by the other end are validated before use. */
#include "runtime/transport/pipe.h"

#include <string.h>
#include <sys/uio.h>

#include "lib/base/error.h"
#include "lib/base/numbers.h"
#include "runtime/transport/wakeup.h"

enum {
	PIECE = PIPE_BYTES / 8,	    /* made visible at once, so that both sides copy in parallel */
	WAKE_ROOM = PIPE_BYTES / 2, /* free room that wakes a waiting writer */
};

_Static_assert((PIPE_BYTES & (PIPE_BYTES - 1)) == 0, "PIPE_BYTES must be a power of two");
_Static_assert(ATOMIC_LLONG_LOCK_FREE == 2 && ATOMIC_INT_LOCK_FREE == 2,
	       "shared atomics must be lock-free");

static bool sleeps(struct pipe_sleeper *sleeper)
{
	for (int i = 0; i < PIPE_THREADS; i++)
		if (atomic_load(&sleeper->asleep[i]))
			return true;
	return false;
}

/* Wakes the other side if it sleeps and has not been woken yet. */
static void wake_peer(const struct pipe_end *end)
{
	if (sleeps(end->other) && !atomic_exchange(&end->other->signalled, 1))
		wakeup_fd_signal(end->wake_fd);
}

static int check_fill(uint64_t there, struct error *err)
{
	if (there <= PIPE_BYTES)
		return 0;
	return error_set(err,
			 "the shared memory buffer between two ranks is corrupt (internal error)");
}

/* Number of readable bytes, by the last known count, or by a new one if that is 0. */
static long readable(struct pipe_end *end, size_t wanted, struct error *err)
{
	if (end->seen - end->at < wanted)
		end->seen = atomic_load(&end->memory->written);
	if (check_fill(end->seen - end->at, err) < 0)
		return -1;
	return (long)(end->seen - end->at);
}

static long writable(struct pipe_end *end, size_t wanted, struct error *err)
{
	if (PIPE_BYTES - (end->at - end->seen) < wanted)
		end->seen = atomic_load(&end->memory->read);
	if (check_fill(end->at - end->seen, err) < 0)
		return -1;
	return (long)(PIPE_BYTES - (end->at - end->seen));
}

/* Length of the longest contiguous piece from `at` on. */
static size_t contiguous(uint64_t at, size_t length)
{
	return numbers_min(numbers_min(length, PIECE),
			   PIPE_BYTES - (size_t)(at & (PIPE_BYTES - 1)));
}

long pipe_read(struct pipe_end *end, void *bytes, size_t length, struct error *err)
{
	struct pipe_memory *memory = end->memory;
	unsigned char *to = bytes;
	size_t done = 0;
	long there = 0;

	while (done < length && (there = readable(end, length - done, err)) > 0) {
		size_t piece = contiguous(end->at, numbers_min((size_t)there, length - done));

		memcpy(to + done, memory->bytes + (end->at & (PIPE_BYTES - 1)), piece);
		done += piece;
		end->at += piece;
		atomic_store(&memory->read, end->at);
		if (atomic_load(&memory->full) &&
		    atomic_load(&memory->written) - end->at <= WAKE_ROOM &&
		    atomic_exchange(&memory->full, 0))
			wake_peer(end);
	}
	return there < 0 ? -1 : (long)done;
}

/* Makes the written bytes visible to the other side. */
static void publish(struct pipe_end *end)
{
	end->shown = end->at;
	atomic_store(&end->memory->written, end->at);
	wake_peer(end);
}

/* As pipe_write, for one part; the last bytes may not be visible yet. */
static long write_part(struct pipe_end *end, const struct iovec *part, struct error *err)
{
	const unsigned char *from = part->iov_base;
	size_t length = part->iov_len, done = 0;
	long room = 0;

	while (done < length &&
	       (room = writable(end, numbers_min(length - done, PIECE), err)) > 0) {
		size_t piece = contiguous(end->at, numbers_min((size_t)room, length - done));

		memcpy(end->memory->bytes + (end->at & (PIPE_BYTES - 1)), from + done, piece);
		done += piece;
		end->at += piece;
		if (end->at - end->shown >= PIECE)
			publish(end);
	}
	return room < 0 ? -1 : (long)done;
}

long pipe_write(struct pipe_end *end, const struct iovec *parts, int count, struct error *err)
{
	uint64_t start = end->at;
	long put = 0;

	for (int i = 0; i < count; i++) {
		put = write_part(end, &parts[i], err);
		if (put < (long)parts[i].iov_len)
			break;
	}
	if (end->at != end->shown)
		publish(end);
	return put < 0 ? -1 : (long)(end->at - start);
}

void pipe_sleeps(struct pipe_sleeper *self, enum pipe_thread thread)
{
	atomic_store(&self->asleep[thread], 1);
	/* A peer may have exited between setting the flag and signalling. */
	atomic_store(&self->signalled, 0);
}

void pipe_awake(struct pipe_sleeper *self, enum pipe_thread thread)
{
	atomic_store(&self->asleep[thread], 0);
}

void pipe_clear_wakeup(struct pipe_sleeper *self, int wake_fd)
{
	wakeup_fd_clear(wake_fd);
	atomic_store(&self->signalled, 0);
}

bool pipe_has_input(const struct pipe_end *end)
{
	return atomic_load(&end->memory->written) != end->at;
}

bool pipe_is_writable(struct pipe_end *end)
{
	atomic_store(&end->memory->full, 1);
	return end->at - atomic_load(&end->memory->read) <= WAKE_ROOM;
}

/*
 * A non-blocking, single-producer, single-consumer ring buffer in shared memory between two ranks
 * of a host. A thread sets a shared flag before it sleeps; only then does the other side wake it
 * through its eventfd.
 */
#ifndef DSTRAIN_RUNTIME_PIPE_H
#define DSTRAIN_RUNTIME_PIPE_H

#include <stdalign.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct iovec;

enum { PIPE_BYTES = 256 << 10, PIPE_LINE = 64 };

/* Shared memory of a pipe, and of a rank's sleep state. Zeroed is valid: an empty pipe, an awake
 * rank. */
struct pipe_memory {
	alignas(PIPE_LINE) _Atomic uint64_t written; /* total bytes; set by the writer */
	alignas(PIPE_LINE) _Atomic uint64_t read;    /* set by the reader */
	_Atomic uint32_t full;			     /* the writer is waiting for space */
	alignas(PIPE_LINE) unsigned char bytes[PIPE_BYTES];
};

/* Threads of a rank that may sleep. */
enum pipe_thread { PIPE_LEADER, PIPE_PROGRESS, PIPE_THREADS };

struct pipe_sleeper {
	alignas(PIPE_LINE) _Atomic uint32_t asleep[PIPE_THREADS]; /* or about to be */
	_Atomic uint32_t signalled; /* set by the first side that wakes it */
};

/* One end, used by one thread at a time. Zeroed: no pipe. */
struct pipe_end {
	struct pipe_memory *memory; /* borrowed, like all pointers */
	struct pipe_sleeper *other; /* rank at the other end */
	int wake_fd;		    /* eventfd of that rank */
	uint64_t at;	/* total bytes through this end; never read from shared memory */
	uint64_t seen;	/* last known total of the other end */
	uint64_t shown; /* writer only: total published to the reader */
};

/* Like sock_read and sock_write. -1: the shared counters are corrupt. */
long pipe_read(struct pipe_end *end, void *bytes, size_t length, struct error *err);
long pipe_write(struct pipe_end *end, const struct iovec *parts, int count, struct error *err);

/*
 * A thread that is about to sleep until the rank's eventfd is readable calls pipe_sleeps and then
 * checks every pipe: it must not sleep if one of them has work. pipe_awake follows. A thread that
 * finds the eventfd readable calls pipe_clear_wakeup before it moves bytes.
 */
void pipe_sleeps(struct pipe_sleeper *self, enum pipe_thread thread);
void pipe_awake(struct pipe_sleeper *self, enum pipe_thread thread);
void pipe_clear_wakeup(struct pipe_sleeper *self, int wake_fd);
bool pipe_has_input(const struct pipe_end *end);
bool pipe_is_writable(
	struct pipe_end *end); /* if false, the rank is woken when space is available */

#endif

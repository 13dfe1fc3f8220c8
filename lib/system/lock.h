/*
 * Exclusive locks that record their host and also work on shared file systems. A lock is flock(2)
 * on a file, plus a record of the holder in a second file. Where flock is unsupported or does not
 * cross machines, the record is a lease: the holder renews it, and it expires after a crash.
 */
#ifndef DSTRAIN_LIB_SYSTEM_LOCK_H
#define DSTRAIN_LIB_SYSTEM_LOCK_H

#include <stdbool.h>

struct error;
struct lock;

/* Suffix of the record. Its one line is: pid, start time, boot ID, pid namespace, host name. */
#define LOCK_RECORD ".holder"

enum { LOCK_RENEW_S = 5, LOCK_LEASE_S = 60, LOCK_HOST_BYTES = 65 };

struct lock_holder {
	char host[LOCK_HOST_BYTES]; /* "" if there is no record, as with earlier releases */
	int pid;		    /* 0: unknown */
	bool foreign; /* on another host or in another container: never signal `pid` */
};

/*
 * Locks `path`, which is created if necessary; its contents and times are the caller's. Returns 0
 * with the lock, 1 if another process holds it, -1 on failure; `err` is set for 1 and -1. If the
 * record is from another machine, blocks until the lease is renewed or expires. A thread renews the
 * new lease. Take the lock after fork(2); exec(2) releases it.
 */
int lock_take(struct lock **out, const char *path, struct error *err);
int lock_fd(const struct lock *lock);	      /* of `path`, open for reading and writing */
bool lock_has_flock(const struct lock *lock); /* false: the file system does not support it */
/* True if the lease expired, as during a suspension, and another process has taken the lock. */
bool lock_is_lost(const struct lock *lock);
void lock_release(struct lock *lock); /* may be NULL */

/* Does not block. `holder` may be NULL, and is zeroed if the lock is free. */
bool lock_is_held(const char *path, struct lock_holder *holder);

#endif

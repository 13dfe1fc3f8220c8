/* Exclusive locks that record their host: flock(2), and a lease where that is not enough. */
#define _DEFAULT_SOURCE /* flock */
#include "lib/system/lock.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "lib/system/thread.h"

enum { ATTEMPTS = 6, WORD = 40, LINE = 1024, START_FIELD = 22 };

#define RETRY_S 0.01
#define POLL_S	0.1

enum flock_state { FLOCK_FREE, FLOCK_HELD, FLOCK_UNSUPPORTED };

struct record {
	int pid;
	unsigned long long start; /* distinguishes processes that had the same pid */
	char boot[WORD], pid_namespace[WORD], host[LOCK_HOST_BYTES];
	double renewed; /* by the file server's clock */
};

struct lock {
	int fd, record_fd;
	char *record_path;
	bool has_flock, renewing;
	pthread_t thread;
	pthread_mutex_t mutex;
	pthread_cond_t wake;
	bool released; /* under `mutex` */
};

static double modified(const struct stat *about)
{
	return (double)about->st_mtim.tv_sec + (double)about->st_mtim.tv_nsec * 1e-9;
}

/* Opens the file for each call: only then does NFS fetch its current attributes. */
static bool read_line(char line[LINE], const char *path, struct stat *about)
{
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	ssize_t length = fd >= 0 && fstat(fd, about) == 0 ? read(fd, line, LINE - 1) : -1;

	line[length > 0 ? length : 0] = '\0';
	file_close(&fd);
	return length >= 0;
}

/* Returns 0 if there is no such process, or only its zombie. */
static unsigned long long start_time(int pid)
{
	char path[WORD], line[LINE];
	unsigned long long start = 0;
	struct stat about;
	const char *field;

	snprintf(path, sizeof(path), "/proc/%d/stat", pid);
	read_line(line, path, &about);
	field = strrchr(line, ')');
	if (field && strncmp(field, ") Z", 3) == 0)
		return 0;
	for (int i = 2; field && i < START_FIELD; i++)
		field = strchr(field + 1, ' ');
	return field && sscanf(field, "%llu", &start) == 1 ? start : 0;
}

static struct record own_record(void)
{
	struct record own = { .pid = getpid(), .boot = "-", .pid_namespace = "-" };
	char line[LINE];
	struct stat about;

	own.start = start_time(own.pid);
	read_line(line, "/proc/sys/kernel/random/boot_id", &about);
	sscanf(line, "%39s", own.boot);
	if (readlink("/proc/self/ns/pid", own.pid_namespace, WORD - 1) < 0)
		own.pid_namespace[0] = '-';
	gethostname(own.host, sizeof(own.host) - 1);
	return own;
}

/* A record that is still being written has no fields, and counts as another machine's. */
static bool read_record(struct record *out, const char *path)
{
	char line[LINE];
	struct stat about;

	*out = (struct record){ 0 };
	if (!read_line(line, path, &about))
		return false;
	sscanf(line, "%d %llu %39s %39s %64[ -~]", &out->pid, &out->start, out->boot,
	       out->pid_namespace, out->host);
	out->renewed = modified(&about);
	return true;
}

/* The time by the clock that stamps files next to `path`, which may differ from this machine's. */
static double server_time(const char *path)
{
	SCOPED_FREE char *probe = xasprintf("%s.XXXXXX", path);
	int fd = mkstemp(probe);
	struct stat about;
	double now = fd >= 0 && fstat(fd, &about) == 0 ? modified(&about) : clock_wall();

	if (fd >= 0) {
		close(fd);
		unlink(probe);
	}
	return now;
}

static bool shares_kernel(const struct record *a, const struct record *b)
{
	return strcmp(a->boot, b->boot) == 0 && (a->boot[0] != '-' || !strcmp(a->host, b->host));
}

/* Decides whether the lock is held, from the state of flock and from the record at `path`. */
static bool find_holder(struct lock_holder *out, enum flock_state state, const char *path)
{
	struct record record, own;
	bool local, held;

	*out = (struct lock_holder){ 0 };
	if (!read_record(&record, path))
		return state == FLOCK_HELD;
	own = own_record();
	local = shares_kernel(&record, &own) && strcmp(record.host, own.host) == 0 &&
		strcmp(record.pid_namespace, own.pid_namespace) == 0;
	if (!record.host[0] && state != FLOCK_UNSUPPORTED)
		return state == FLOCK_HELD;
	if (state == FLOCK_FREE && shares_kernel(&record, &own))
		return false;
	if (local)
		held = start_time(record.pid) == record.start;
	else
		held = state == FLOCK_HELD || server_time(path) < record.renewed + LOCK_LEASE_S;
	if (held) {
		memcpy(out->host, record.host, sizeof(out->host));
		out->pid = record.pid;
		out->foreign = !local;
	}
	return held || state == FLOCK_HELD;
}

static enum flock_state try_flock(int fd, int operation)
{
	if (flock(fd, operation | LOCK_NB) == 0)
		return FLOCK_FREE;
	return errno == EWOULDBLOCK ? FLOCK_HELD : FLOCK_UNSUPPORTED;
}

/* A current lease may be that of a crashed machine, or a copy. Only a renewal proves a holder. */
static bool await_holder(struct lock_holder *out, enum flock_state state, const char *path)
{
	double deadline = clock_now() + LOCK_LEASE_S;
	struct record first, latest;
	bool logged = false;

	read_record(&first, path);
	while (find_holder(out, state, path)) {
		if (state == FLOCK_HELD || !out->foreign || stop_signal() ||
		    (read_record(&latest, path) && latest.renewed != first.renewed))
			return true;
		if (clock_now() >= deadline)
			break;
		if (!logged)
			log_info("host '%s' holds the lock '%s'; waiting up to %d s to see whether "
				 "it is still active",
				 out->host, path, LOCK_LEASE_S);
		logged = true;
		clock_sleep(POLL_S);
	}
	return false;
}

static void *renew_lease(void *arg)
{
	struct lock *lock = arg;

	pthread_mutex_lock(&lock->mutex);
	while (!lock->released)
		if (!thread_wait(&lock->wake, &lock->mutex, clock_now() + LOCK_RENEW_S))
			futimens(lock->record_fd, NULL);
	pthread_mutex_unlock(&lock->mutex);
	return NULL;
}

/* Returns 0, or an errno value: EEXIST if another process was faster. */
static int write_record(struct lock *lock)
{
	struct record own = own_record();
	int fd = open(lock->record_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), reason;

	if (fd < 0)
		return errno;
	lock->record_fd = fd;
	if (dprintf(fd, "%d %llu %s %s %s\n", own.pid, own.start, own.boot, own.pid_namespace,
		    own.host) > 0) {
		close(dup(fd)); /* NFS sends written data when a descriptor is closed */
		pthread_mutex_init(&lock->mutex, NULL);
		clock_cond_init(&lock->wake);
		lock->renewing = thread_start(&lock->thread, renew_lease, lock, IGNORE_ERROR) == 0;
		return 0;
	}
	reason = errno;
	file_close(&lock->record_fd);
	unlink(lock->record_path);
	return reason;
}

static int refuse_lock(const char *path, const struct lock_holder *holder, struct error *err)
{
	if (holder->host[0])
		error_set(err, "'%s' is locked by process %d on host '%s'", path, holder->pid,
			  holder->host);
	else
		error_set(err, "'%s' is locked by another process", path);
	return 1;
}

static int acquire(struct lock *lock, const char *path, struct error *err)
{
	enum flock_state state = try_flock(lock->fd, LOCK_EX);
	struct lock_holder holder = { 0 };
	int reason;

	/* lock_is_held takes the flock for an instant. */
	for (int i = 1; i < ATTEMPTS && state == FLOCK_HELD; i++) {
		clock_sleep(RETRY_S);
		state = try_flock(lock->fd, LOCK_EX);
	}
	lock->has_flock = state != FLOCK_UNSUPPORTED;
	if (state == FLOCK_HELD || file_exists(lock->record_path)) {
		if (await_holder(&holder, state, lock->record_path))
			return refuse_lock(path, &holder, err);
		unlink(lock->record_path);
	}
	reason = write_record(lock);
	if (reason == EEXIST)
		return refuse_lock(path, &holder, err);
	if (reason && !lock->has_flock) /* on a full disk, flock alone has to do */
		return error_set(err, "cannot write '%s': %s", lock->record_path, strerror(reason));
	return 0;
}

int lock_take(struct lock **out, const char *path, struct error *err)
{
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600), status;
	struct lock *lock;

	if (fd < 0)
		return error_set(err, "cannot write '%s': %s", path, strerror(errno));
	lock = xcalloc(1, sizeof(*lock));
	lock->fd = fd;
	lock->record_fd = -1;
	lock->record_path = xasprintf("%s" LOCK_RECORD, path);
	status = acquire(lock, path, err);
	if (status == 0)
		*out = lock;
	else
		lock_release(lock);
	return status;
}

int lock_fd(const struct lock *lock)
{
	return lock->fd;
}

bool lock_has_flock(const struct lock *lock)
{
	return lock->has_flock;
}

bool lock_is_lost(const struct lock *lock)
{
	struct stat ours, there;

	if (lock->record_fd < 0 || stat(lock->record_path, &there) < 0)
		return false;
	return fstat(lock->record_fd, &ours) < 0 ? errno == ESTALE : ours.st_ino != there.st_ino;
}

void lock_release(struct lock *lock)
{
	bool recorded;

	if (!lock)
		return;
	if (lock->renewing) {
		pthread_mutex_lock(&lock->mutex);
		lock->released = true;
		pthread_cond_signal(&lock->wake);
		pthread_mutex_unlock(&lock->mutex);
		pthread_join(lock->thread, NULL);
	}
	recorded = lock->record_fd >= 0 && !lock_is_lost(lock);
	file_close(&lock->record_fd); /* first: NFS renames an open file instead of removing it */
	if (recorded)
		unlink(lock->record_path);
	close(lock->fd);
	free(lock->record_path);
	free(lock);
}

bool lock_is_held(const char *path, struct lock_holder *holder)
{
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	bool exists = fd >= 0, held;
	enum flock_state state = exists ? try_flock(fd, LOCK_SH) : FLOCK_FREE;
	SCOPED_FREE char *record_path = xasprintf("%s" LOCK_RECORD, path);
	struct lock_holder found = { 0 };

	file_close(&fd);
	held = exists && find_holder(&found, state, record_path);
	if (holder)
		*holder = found;
	return held;
}

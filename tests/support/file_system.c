/*
 * Preloaded: imitates Windows drives and network shares. If FILE_TIMES is "refused", setting a
 * file's time fails; otherwise it has no effect. If FILE_LOCKS is set, locks exclude nobody.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int set_times(int dir, const char *path, const struct timespec *times, int flags)
{
	const char *mode = getenv("FILE_TIMES");

	if (!times)
		return (int)syscall(SYS_utimensat, dir, path, times, flags);
	errno = EPERM;
	return mode && strcmp(mode, "refused") == 0 ? -1 : 0;
}

int utimensat(int dir, const char *path, const struct timespec times[2], int flags)
{
	return set_times(dir, path, times, flags);
}

int futimens(int fd, const struct timespec times[2])
{
	return set_times(fd, NULL, times, 0);
}

int flock(int fd, int operation)
{
	return getenv("FILE_LOCKS") ? 0 : (int)syscall(SYS_flock, fd, operation);
}

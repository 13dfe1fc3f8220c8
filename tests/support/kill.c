/*
 * Preloaded: kills the process that makes the KILL_AT-th write to a queue's journal, counted over
 * all processes by the length of the file KILL_COUNT: after the line, or in the middle of it for
 * "3-".
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_journal(int fd)
{
	char link[64], path[4096] = "";

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	return readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, "journal.jsonl");
}

ssize_t write(int fd, const void *bytes, size_t length)
{
	const char *at = getenv("KILL_AT"), *count = getenv("KILL_COUNT");
	struct stat writes = { 0 };
	int counter, wanted = 0;

	if (!at || !count || !is_journal(fd))
		return syscall(SYS_write, fd, bytes, length);
	counter = open(count, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	syscall(SYS_write, counter, ".", 1);
	fstat(counter, &writes);
	close(counter);
	if (sscanf(at, "%d", &wanted) != 1 || writes.st_size != wanted)
		return syscall(SYS_write, fd, bytes, length);
	syscall(SYS_write, fd, bytes, strchr(at, '-') ? length / 2 : length);
	kill(getpid(), SIGKILL);
	return -1;
}

/*
 * Preloaded: ranks that listen for each other wait until the file `go` is there, and what they send
 * waits as long as the file `stuck` is. So a run does not train yet, or is within a step, for as
 * long as a test needs, and all its workers answer.
 */
#define _GNU_SOURCE
#include <poll.h>
#include <stdbool.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

/* An orchestrator listens in a file system. */
static bool is_rank(int fd)
{
	struct sockaddr_storage at = { 0 };
	socklen_t length = sizeof(at);

	return getsockname(fd, (struct sockaddr *)&at, &length) == 0 && at.ss_family != AF_UNIX;
}

int listen(int fd, int backlog)
{
	int status = (int)syscall(SYS_listen, fd, backlog);

	while (is_rank(fd) && access("go", F_OK) != 0)
		poll(NULL, 0, 10);
	return status;
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
	while (access("stuck", F_OK) == 0 && is_rank(fd))
		poll(NULL, 0, 10);
	return syscall(SYS_sendmsg, fd, message, flags);
}

/* The locks that a queue's server and job processes hold while they run. */
#include "lib/queue/queue_lock.h"

#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "lib/base/error.h"
#include "lib/system/clock.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"

#define RETRY_S 0.01

struct lock *queue_lock_take(const char *path, double wait_s)
{
	double deadline = clock_now() + wait_s;
	struct lock *lock = NULL;
	struct error err;
	int status;

	while ((status = lock_take(&lock, path, &err)) > 0 && clock_now() < deadline)
		clock_sleep(RETRY_S);
	if (status < 0)
		log_error("%s", err.text);
	return status == 0 ? lock : NULL;
}

/* Asks the kernel, which lists only processes of this machine. */
static int flock_holder(const char *path)
{
	FILE *locks = fopen("/proc/locks", "re");
	struct stat file;
	char line[256];
	int holder = 0;

	if (!locks)
		return 0;
	for (bool exists = stat(path, &file) == 0; exists && fgets(line, sizeof(line), locks);) {
		unsigned long long inode;
		unsigned high, low;
		int pid;

		if (sscanf(line, "%*s FLOCK %*s WRITE %d %x:%x:%llu", &pid, &high, &low, &inode) ==
			    4 &&
		    pid > 0 && inode == file.st_ino && makedev(high, low) == file.st_dev)
			holder = pid;
	}
	fclose(locks);
	return holder;
}

int queue_lock_local_pid(const char *path)
{
	struct lock_holder holder;

	if (!lock_is_held(path, &holder) || holder.foreign)
		return 0;
	return holder.pid ? holder.pid : flock_holder(path); /* earlier releases record no holder */
}

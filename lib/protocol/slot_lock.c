/* Locks on this host's slots: a file for each, which names the run that has locked it. */
#define _DEFAULT_SOURCE /* flock */
#include "lib/protocol/slot_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/base/utf8.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { SLOTS = 1024, TEXT = 512, LOOKS = 3, USERS = 8 };

#define HOST_FIELD " host="
#define LOOK_S	   0.005 /* a queue that counts the locks holds each for an instant */

/* The slots of this process. */
static struct {
	const struct control_plan *plan;
	int fds[SLOTS];
	uint32_t count;
} held;

static int slot_lock_directory(void)
{
	const char *given = getenv("DSTRAIN_SLOTS");
	const char *path = given && *given ? given : CONTROL_SLOTS_DIR;

	if (mkdir(path, 0777) == 0)
		chmod(path, 01777); /* whatever the umask: other users share it */
	return open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

/* Opens a regular file that has no other name, as any user can put files there. -1: there is none,
 * with errno ENOENT if it can be made. */
static int open_lock(int directory, const char *name)
{
	struct stat file;
	int fd;

	fd = openat(directory, name, O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0 && errno == ENOENT) {
		fd = openat(directory, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
		if (fd >= 0)
			fchmod(fd, 0666);
	}
	if (fd >= 0 && (fstat(fd, &file) < 0 || !S_ISREG(file.st_mode) || file.st_nlink != 1))
		file_close(&fd);
	return fd;
}

/* Returns 0, or an errno value: EWOULDBLOCK if the slot is taken. */
static int slot_lock_try(int fd)
{
	for (int i = 1; flock(fd, LOCK_EX | LOCK_NB) < 0; i++) {
		if (errno != EWOULDBLOCK || i == LOOKS)
			return errno;
		clock_sleep(LOOK_S);
	}
	return 0;
}

/* The directory may be on a file system that several hosts share. Earlier releases name no host. */
static bool is_of_other_host(const char *line)
{
	const char *host = strstr(line, HOST_FIELD);
	struct utsname here;

	if (!host || uname(&here) < 0)
		return false;
	host += strlen(HOST_FIELD);
	return strncmp(host, here.nodename, strlen(here.nodename)) != 0 ||
	       host[strlen(here.nodename)] != '\n';
}

/* Counts the lock of another run. Runs of one user on their own machine know of each other. */
static void note_other(struct json *others, int fd, const struct control_plan *plan)
{
	char text[TEXT] = "";
	ssize_t length = pread(fd, text, sizeof(text) - 1, 0);
	size_t own = strcspn(plan->owner, " ");
	const char *user;

	if (length <= 0 || strncmp(text, plan->owner, strlen(plan->owner)) == 0 ||
	    is_of_other_host(text))
		return;
	text[strcspn(text, " ")] = '\0';
	if (!plan->cache_dir[0] && strlen(text) == own && strncmp(text, plan->owner, own) == 0)
		return;
	utf8_mask_controls(text);
	user = text[0] ? text : "another user";
	if (json_size(others) < USERS || json_get(others, user))
		json_add_count(others, user, json_get_count(others, user, 0) + 1);
}

/* Writes the owner, the number of the visible GPU at position i, and the host. */
static void write_line(int fd, const struct control_plan *plan, unsigned i)
{
	const char *given = getenv("CUDA_VISIBLE_DEVICES");
	unsigned count = 1, gpu = i;
	struct utsname here;
	SCOPED_FREE char *line = NULL;

	for (const char *at = given; at && *at; at++)
		count += *at == ',';
	for (i %= count; given && i > 0; i--)
		given = strchr(given, ',') + 1;
	if (given && sscanf(given, "%u", &gpu) != 1)
		gpu = UINT_MAX; /* none */
	uname(&here);
	line = xasprintf("%s %u" HOST_FIELD "%s\n", plan->owner, gpu, here.nodename);
	if (ftruncate(fd, 0) == 0 && lseek(fd, 0, SEEK_SET) == 0)
		file_write_all(fd, line, strlen(line));
}

static char *list_users(const struct json *others)
{
	struct buf text = { 0 };

	for (const char *user = NULL; (user = json_next_key(others, user));) {
		unsigned long long slots = json_get_count(others, user, 0);

		buf_addf(&text, "%s%s (%llu slot%s)", text.length ? ", " : "", user, slots,
			 slots == 1 ? "" : "s");
	}
	return buf_take(&text);
}

char *slot_lock_take(const struct control_plan *plan)
{
	int directory = slot_lock_directory();
	SCOPED_JSON struct json *others = json_object_new(); /* slots of other runs, by user */
	uint32_t taken = 0;

	for (unsigned slot = 0; directory >= 0 && slot < SLOTS && taken < plan->ranks; slot++) {
		int fd = open_lock(directory, units_format("%u", slot).text), reason;

		if (fd < 0)
			continue;
		reason = slot_lock_try(fd);
		if (reason && reason != EWOULDBLOCK) {
			log_warn("cannot lock the files that tell other runs that this host is in "
				 "use: %s; set the environment variable DSTRAIN_SLOTS to a "
				 "directory on a local disk",
				 strerror(reason));
			close(fd);
			break;
		}
		if (!reason) {
			write_line(fd, plan, plan->first_rank - plan->host_first + taken);
			held.fds[taken++] = fd; /* it stays open as long as this process */
			continue;
		}
		note_other(others, fd, plan);
		close(fd);
	}
	file_close(&directory);
	held.plan = plan;
	held.count = taken;
	return list_users(others);
}

static int open_gpu(const char *uuid)
{
	SCOPED_FREE char *name = xasprintf("gpu-%s", uuid);
	SCOPED(file_close) int directory = slot_lock_directory();

	for (char *slash; (slash = strchr(name, '/'));) /* in MIG names of older drivers */
		*slash = '-';
	return directory < 0 ? -1 : open_lock(directory, name);
}

/* The lock file of a GPU contains the ID of the last run in which it failed. */
void slot_lock_reject_gpu(const char *uuid)
{
	SCOPED(file_close) int fd = held.plan ? open_gpu(uuid) : -1;

	if (fd >= 0 && pwrite(fd, &held.plan->run, sizeof(held.plan->run), 0) < 0)
		log_debug("cannot record the failure of GPU %s: %s", uuid, strerror(errno));
}

bool slot_lock_gpu_is_rejected(const char *uuid)
{
	SCOPED(file_close) int fd = held.plan ? open_gpu(uuid) : -1;
	uint64_t run;

	return fd >= 0 && pread(fd, &run, sizeof(run), 0) == sizeof(run) && run == held.plan->run;
}

bool slot_lock_gpu(const char *uuid, unsigned position, unsigned index, bool keeps)
{
	int fd = open_gpu(uuid);
	bool available = fd < 0 || slot_lock_try(fd) != EWOULDBLOCK;

	if (!available || !keeps)
		file_close(&fd);
	for (uint32_t i = 0; available && keeps && i < held.count; i++)
		if (held.plan->first_rank - held.plan->host_first + i == index)
			write_line(held.fds[i], held.plan, position);
	return available;
}

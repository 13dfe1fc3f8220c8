/* Symbolic links that give inputs their usual paths on a host, for code that has no hooks. They
 * lead through an inherited descriptor of the working directory, so concurrent runs share a link
 * but reach their own files. A mount namespace would need privileges that containers lack. */
#define _GNU_SOURCE /* closefrom, environ */
#include "runtime/agent/input_links.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/protocol/snapshot.h"
#include "lib/system/file.h"

#define TARGET "/proc/self/fd/900/"

enum { DESCRIPTOR = 900 }; /* keep in sync with TARGET and dstrain/_work_copy.py */
enum { COMPARED_FILES = 1000 };

struct input_link {
	char *path; /* first, for words_compare */
	const char *name;
	bool is_input; /* rather than a directory that contains inputs */
};

/* Creates a link or, without a target, a directory, and its parents. The journal lists them all. */
static void create(const char *path, const char *target, int journal)
{
	SCOPED_FREE char *parent = path_parent(path);

	if (lstat(path, &(struct stat){ 0 }) == 0)
		return;
	create(parent, NULL, journal);
	if ((target ? symlink(target, path) : mkdir(path, 0755)) == 0)
		file_write_all(journal, path, strlen(path) + 1);
}

/* Runs in a child that outlives a killed worker. One child per host waits for all workers. */
static void remove_when_unused(const char *lock_path, const char *journal)
{
	SCOPED_BUF struct buf created = { 0 };
	int lock;

	for (char **variable = environ; *variable; variable++) /* host_kill would select it */
		memset(*variable, 0, strlen(*variable));
	setsid();
	closefrom(0);
	lock = open(lock_path, O_RDWR);
	if (flock(open(journal, O_RDWR), LOCK_EX | LOCK_NB) < 0)
		return;
	while (flock(lock, LOCK_EX) < 0)
		if (errno != EINTR)
			return;
	file_read(&created, journal, SIZE_MAX / 2, IGNORE_ERROR);
	for (size_t i = created.length; i-- > 0;) {
		const char *path = created.data + i;
		char start[sizeof(TARGET)] = "";

		if (i > 0 && path[-1])
			continue;
		if (readlink(path, start, strlen(TARGET)) > 0 && strcmp(start, TARGET) == 0)
			unlink(path);
		else
			rmdir(path);
	}
	unlink(journal);
}

/* Compares the names and sizes of up to *left files. */
static bool differs(const char *sent, const char *own, int *left)
{
	SCOPED_DIR DIR *dir = opendir(sent);
	struct stat a, b;

	if (stat(sent, &a) < 0)
		return false;
	if (stat(own, &b) < 0 || (!dir && a.st_size != b.st_size))
		return true;
	for (const struct dirent *entry; dir && (*left)-- > 0 && (entry = readdir(dir));) {
		SCOPED_FREE char *one = path_join(sent, entry->d_name);
		SCOPED_FREE char *other = path_join(own, entry->d_name);

		if (entry->d_name[0] != '.' && differs(one, other, left))
			return true;
	}
	return false;
}

/* The descriptor is opened last. Until then the links dangle, so nothing is created through them.
 */
static void link_all(const struct input_link *links, size_t count, const char *copy,
		     const char *cache, struct buf *warning)
{
	SCOPED_FREE char *lock_path = path_join(cache, "paths.lock"), *journal_path = NULL;
	SCOPED(file_close) int journal = -1, directory = open(copy, O_RDONLY | O_CLOEXEC);
	struct utsname host;
	int left = COMPARED_FILES;

	uname(&host);
	journal_path = xasprintf("%s/paths-%s", cache, host.nodename);
	if (flock(open(lock_path, O_RDWR | O_CREAT | O_CLOEXEC, 0600), LOCK_SH) ==
	    0) /* until exit */
		journal = open(journal_path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	for (const struct input_link *link = links; link < links + count; link++) {
		SCOPED_FREE char *target = xasprintf(TARGET "%s", link->name);
		SCOPED_FREE char *sent = path_join(copy, link->name);

		if (journal >= 0 && file_exists(sent))
			create(link->path, target, journal);
		if (link->is_input && path_below(SNAPSHOT_OUTSIDE, link->name) && left > 0 &&
		    file_exists(link->path) && differs(sent, link->path, &left)) {
			buf_addf(warning,
				 "%s's own '%s' differs from the input; Python reads the input, "
				 "but native code reads the host's files; move them, or pass the "
				 "path in the command line",
				 host.nodename, link->path);
			left = 0;
		}
	}
	if (journal >= 0 && fork() == 0) {
		remove_when_unused(lock_path, journal_path);
		_exit(0);
	}
	fcntl(directory, F_DUPFD, DESCRIPTOR);
}

void input_links_make(const struct buf *paths, const char *copy, const char *cache,
		      struct buf *warning)
{
	const char *end = buf_text(paths) + paths->length, *name;
	SCOPED_FREE struct input_link *links = NULL;
	size_t count = 0;

	for (const char *at = buf_text(paths); (name = at + strlen(at) + 1) < end;
	     at = name + strlen(name) + 1) {
		SCOPED_FREE char *path = path_expand(at + 1);

		ARRAY_APPEND(links, count,
			     (struct input_link){ path_resolve(copy, path), name, *at == '=' });
	}
	if (count > 1) { /* every run has the record of its directory */
		qsort(links, count, sizeof(*links), words_compare);
		link_all(links, count, copy, cache, warning);
	}
	for (size_t i = 0; i < count; i++)
		free(links[i].path);
}

/* Private directories for the user's ssh program. Each is locked by its process, which may be
 * killed before it can remove it. */
#define _DEFAULT_SOURCE /* flock */
#include "lib/ssh/ssh_directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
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
#include "lib/system/owned.h"

#define PLACE	"/tmp"
#define PREFIX	"dstrain-login-"
#define KIND	"login"
#define YOUNG_S 60 /* before that, its process may not have locked it yet */

static pthread_once_t once = PTHREAD_ONCE_INIT;

static int open_directory(const char *path)
{
	return open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

/* Earlier releases wrote no mark, and only the control socket and the pinned host key. */
static void remove_directory(const char *path)
{
	static const char *const unmarked[] = { "s", "pin", NULL };

	if (owned_is_marked(path, KIND))
		owned_remove(path, KIND, NULL, IGNORE_ERROR);
	else
		owned_remove(path, NULL, unmarked, IGNORE_ERROR);
}

static void remove_if_left(const char *path)
{
	SCOPED(file_close) int fd = open_directory(path);
	struct stat about;

	if (fd >= 0 && fstat(fd, &about) == 0 && about.st_uid == geteuid() &&
	    (double)about.st_mtime + YOUNG_S < clock_wall() && flock(fd, LOCK_EX | LOCK_NB) == 0)
		remove_directory(path);
}

static void remove_left(void)
{
	SCOPED_DIR DIR *place = opendir(PLACE);
	struct dirent *entry;

	while (place && (entry = readdir(place))) {
		SCOPED_FREE char *path = path_join(PLACE, entry->d_name);

		if (strncmp(entry->d_name, PREFIX, strlen(PREFIX)) == 0)
			remove_if_left(path);
	}
}

int ssh_directory_make(struct ssh_directory *out, struct error *err)
{
	char path[] = PLACE "/" PREFIX "XXXXXX";

	pthread_once(&once, remove_left);
	if (!mkdtemp(path))
		return error_set(err, "cannot create a directory in '" PLACE "': %s",
				 strerror(errno));
	if (owned_create(path, KIND, err) < 0) {
		rmdir(path);
		return -1;
	}
	out->path = xstrdup(path);
	out->lock = open_directory(path);
	if (out->lock >= 0)
		flock(out->lock, LOCK_EX | LOCK_NB);
	return 0;
}

void ssh_directory_remove(struct ssh_directory *directory)
{
	if (!directory->path)
		return;
	remove_directory(directory->path);
	file_close(&directory->lock);
	free(directory->path);
	*directory = (struct ssh_directory){ 0 };
}

/* Modification times of copies, also on file systems that do not keep them. */
#include "lib/protocol/copy_time.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/system/cache.h"
#include "lib/system/file.h"

static uint64_t actual_time(const struct stat *about)
{
	return (uint64_t)about->st_mtim.tv_sec * COPY_TIME_SECOND +
	       (uint64_t)about->st_mtim.tv_nsec;
}

/* The name omits the device, whose number differs between hosts that share a directory. */
static char *record_path(const struct stat *about)
{
	SCOPED_FREE char *name = xasprintf("%016jx", (uintmax_t)about->st_ino);

	return cache_path("times", name, IGNORE_ERROR);
}

uint64_t copy_time_get(const struct stat *about)
{
	SCOPED_FREE char *path = record_path(about);
	SCOPED_BUF struct buf record = { 0 };
	struct wire wire;

	if (path && file_exists(path))
		file_read(&record, path, SIZE_MAX / 2, IGNORE_ERROR);
	wire = wire_reader(buf_text(&record), record.length);
	if (wire_get_u64(&wire) == actual_time(about) &&
	    wire_get_u64(&wire) == (uint64_t)about->st_size && wire.left == sizeof(uint64_t))
		return wire_get_u64(&wire);
	return actual_time(about);
}

static int write_record(const struct stat *about, uint64_t time_ns)
{
	SCOPED_FREE char *path = record_path(about), *folder = path ? path_parent(path) : NULL;
	SCOPED_BUF struct buf record = { 0 };

	wire_put_u64(&record, actual_time(about));
	wire_put_u64(&record, (uint64_t)about->st_size);
	wire_put_u64(&record, time_ns);
	if (!path || dir_make(folder, IGNORE_ERROR) < 0)
		return -1;
	return file_write_unsynced(path, record.data, record.length, IGNORE_ERROR);
}

int copy_time_set(const char *path, uint64_t time_ns)
{
	const struct timespec times[] = { { .tv_nsec = UTIME_OMIT },
					  { .tv_sec = (time_t)(time_ns / COPY_TIME_SECOND),
					    .tv_nsec = (long)(time_ns % COPY_TIME_SECOND) } };
	struct stat about;

	utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW);
	if (lstat(path, &about) < 0)
		return -1;
	if (copy_time_get(&about) != time_ns && write_record(&about, time_ns) < 0)
		return -1;
	return actual_time(&about) != time_ns;
}

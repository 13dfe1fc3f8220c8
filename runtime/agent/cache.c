/* Files that the orchestrator has sent to this host's cache directory. */
#define _DEFAULT_SOURCE /* flock */
#include "runtime/agent/cache.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/protocol/control.h"
#include "lib/protocol/copy_time.h"
#include "lib/system/file.h"
#include "runtime/job/job.h"

struct packing {
	size_t bytes;
	int fd;
};

/* Locks a file against removal by uploads of newer versions, until this process ends. The mapping
 * keeps the lock without using up a descriptor. */
static void hold(const char *path)
{
	SCOPED(file_close) int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) == 0)
		(void)mmap(NULL, 1, PROT_NONE, MAP_SHARED, fd, 0);
}

/* A cached file that does not match its digest would train something else. */
int cache_check(const char *path, const char *digest, struct error *err)
{
	char is[DIGEST_HEX];

	hold(path);
	if (digest_file(is, path, err) < 0)
		return -1;
	if (strcmp(is, digest) == 0)
		return 0;
	unlink(path);
	return error_set(
		err, "cached file '%s' was corrupt and has been removed; run again to upload it",
		path);
}

char *cache_name_sources(const struct control_plan *plan, const char *text)
{
	SCOPED_FREE char *prefix = xasprintf("%s/data/", plan->cache_dir);
	struct buf named = { 0 };

	for (const char *at; plan->cache_dir[0] && (at = strstr(text, prefix));) {
		const char *digest = at + strlen(prefix);
		uint32_t k = 0;

		while (k < plan->files && strncmp(digest, plan->digests[k], DIGEST_HEX - 1) != 0)
			k++;
		buf_addf(&named, "%.*s%s", (int)(at - text), text,
			 k < plan->files ? plan->paths[k] : prefix);
		text = k < plan->files ? digest + strlen(plan->digests[k]) : digest;
	}
	buf_addf(&named, "%s", text);
	return buf_take(&named);
}

int cache_map_files(const struct control_plan *plan, struct job *job, struct error *err)
{
	size_t count;
	int status = 0;
	SCOPED_FREE char ***files = job_files(job, &count);

	for (size_t i = 0; i < count && plan->cache_dir[0]; i++) {
		for (uint32_t k = 0; k < plan->files; k++) {
			if (strcmp(*files[i], plan->paths[k]) != 0)
				continue;
			free(*files[i]);
			*files[i] = xasprintf("%s/data/%s", plan->cache_dir, plan->digests[k]);
			status |= cache_check(*files[i], plan->digests[k], err);
			break;
		}
	}
	return status;
}

bool cache_is_dated(const struct stat *about, const char *digest)
{
	time_t time = snapshot_time(digest);

	return about->st_mtime == time || copy_time_get(about) == time * COPY_TIME_SECOND;
}

bool cache_has_input(const struct sent_file *file, struct stat *about)
{
	return file->cached && stat(file->cached, about) == 0 &&
	       (size_t)about->st_size == file->entry.length &&
	       cache_is_dated(about, file->digest) && about->st_mode & S_IRUSR;
}

char *cache_folder_of(const char *path)
{
	SCOPED_FREE char *data = path_parent(path), *cache = path_parent(data);

	return xasprintf("%s/inputs/%s", cache, path_base(path));
}

int cache_visit(const char *path, sent_file_visit *visit, void *arg, struct error *err)
{
	SCOPED_FREE char *folder = cache_folder_of(path);
	SCOPED_BUF struct buf part = { 0 };
	int status = file_read(&part, path, SIZE_MAX / 2, err);
	bool is_index = strncmp(buf_text(&part), CACHE_INDEX, strlen(CACHE_INDEX)) == 0;
	size_t start = is_index ? strlen(CACHE_INDEX) : 0, count = 0;
	struct wire wire = wire_reader(buf_text(&part) + start, part.length - start);
	struct sent_file file = { 0 };

	while (status == 0 && (status = snapshot_next(&wire, &file.entry, !is_index, err)) > 0) {
		SCOPED_FREE char *identity = path_join(path_base(path), file.entry.name);
		SCOPED_FREE char *cached = xasprintf("%s/%zu", folder, count++);

		digest_bytes(file.digest, identity, strlen(identity));
		file.cached = cached;
		status = visit(arg, &file, err);
		free(file.entry.name);
	}
	return status;
}

static int pack_file(void *arg, const struct sent_file *file, struct error *err)
{
	struct packing *packing = arg;
	SCOPED_BUF struct buf entry = { 0 };
	struct stat about;

	snapshot_put_head(&entry, &file->entry);
	packing->bytes += entry.length + file->entry.length;
	if (packing->fd >= 0 && (file_read(&entry, file->cached, SIZE_MAX / 2, err) < 0 ||
				 file_write_all(packing->fd, entry.data, entry.length) < 0))
		return -1;
	return cache_has_input(file, &about) ? 0 : -1;
}

bool cache_repack(const char *path, size_t bytes, int fd)
{
	SCOPED_FREE char *folder = cache_folder_of(path);
	struct packing packing = { .fd = fd };

	return file_exists(folder) && cache_visit(path, pack_file, &packing, IGNORE_ERROR) == 0 &&
	       packing.bytes == bytes;
}

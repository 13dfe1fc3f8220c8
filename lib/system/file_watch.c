/* Checks that the files a process reads have, and keep, the contents that were recorded. */
#include "lib/system/file_watch.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/digest_cache.h"

struct watched {
	char *path;
	char digest[DIGEST_HEX];
	uint64_t bytes;		 /* covered by the digest */
	struct file_stamp stamp; /* when the file last had the digest */
	bool mapped;
};

struct file_watch {
	pthread_mutex_t lock; /* of the stamps */
	struct watched *files;
	size_t count;
};

struct file_watch *file_watch_new(void)
{
	struct file_watch *watch = xcalloc(1, sizeof(*watch));

	pthread_mutex_init(&watch->lock, NULL);
	return watch;
}

void file_watch_free(struct file_watch *watch)
{
	if (!watch)
		return;
	for (size_t i = 0; i < watch->count; i++)
		free(watch->files[i].path);
	pthread_mutex_destroy(&watch->lock);
	free(watch->files);
	free(watch);
}

int file_watch_add(struct file_watch *watch, const char *path, const char *digest,
		   struct error *err)
{
	struct watched file = { 0 };

	if (digest_cached(file.digest, &file.stamp, path, err) < 0)
		return -1;
	if (strcmp(file.digest, digest) != 0)
		return error_set(err, FILE_CHANGED, path);
	file.path = xstrdup(path);
	file.bytes = file.stamp.bytes;
	ARRAY_APPEND(watch->files, watch->count, file);
	return 0;
}

int file_watch_verify(struct file_watch *watch, const char *path, struct error *err)
{
	int status = 0;

	if (!watch)
		return 0;
	pthread_mutex_lock(&watch->lock);
	for (size_t i = 0; i < watch->count && status == 0; i++) {
		const struct watched *file = &watch->files[i];
		struct file_stamp now;

		if (path && strcmp(path, file->path) != 0)
			continue;
		if (file_stamp_read(&now, file->path, IGNORE_ERROR) < 0 ||
		    !file_stamp_equal(&now, &file->stamp))
			status = error_set(err, FILE_CHANGED, file->path);
	}
	pthread_mutex_unlock(&watch->lock);
	return status;
}

void file_watch_mark_mapped(struct file_watch *watch, uint64_t bytes)
{
	for (size_t i = 0; i < watch->count; i++)
		watch->files[i].mapped |= watch->files[i].bytes == bytes;
}

static int check_mapping(struct watched *file, struct error *err)
{
	char digest[DIGEST_HEX];
	struct file_stamp now;

	if (file_stamp_read(&now, file->path, IGNORE_ERROR) < 0 || now.inode != file->stamp.inode ||
	    file_stamp_equal(&now, &file->stamp))
		return 0;
	if (digest_prefix(digest, file->path, file->bytes, err) < 0)
		return -1;
	if (strcmp(digest, file->digest) != 0)
		return error_set(err, FILE_CHANGED, file->path);
	file->stamp = now;
	return 0;
}

int file_watch_check_mapped(struct file_watch *watch, struct error *err)
{
	int status = 0;

	if (!watch)
		return 0;
	pthread_mutex_lock(&watch->lock);
	for (size_t i = 0; i < watch->count && status == 0; i++)
		if (watch->files[i].mapped)
			status = check_mapping(&watch->files[i], err);
	pthread_mutex_unlock(&watch->lock);
	return status;
}

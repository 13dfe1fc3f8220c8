/* The mapped weights of a pretrained model. */
#define _DEFAULT_SOURCE /* madvise */
#include "lib/checkpoint/pretrained.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"

int pretrained_map(struct pretrained_file *out, const char *path, struct error *err)
{
	SCOPED(file_close) int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct stat info;
	void *bytes;

	if (fd < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	if (fstat(fd, &info) < 0 || !S_ISREG(info.st_mode) || info.st_size == 0)
		return error_set(err, "'%s' is empty or not a regular file", path);
	bytes = mmap(NULL, (size_t)info.st_size, PROT_READ, MAP_SHARED, fd, 0);
	if (bytes == MAP_FAILED)
		return error_set(err, "cannot map '%s': %s", path, strerror(errno));
	*out = (struct pretrained_file){ bytes, (size_t)info.st_size };
	return 0;
}

void pretrained_unmap(const struct pretrained_file *file)
{
	munmap(file->bytes, file->length);
}

static int add_tensors(struct safetensors *all, const struct pretrained_file *file,
		       struct error *err)
{
	SCOPED(safetensors_release) struct safetensors shard = { 0 };

	if (safetensors_read(&shard, file->bytes, file->length, err) < 0)
		return -1;
	for (size_t i = 0; i < shard.count; i++) {
		if (safetensors_find(all, shard.entries[i].name))
			return error_set(err, "tensor '%s' is also in an earlier file",
					 shard.entries[i].name);
		ARRAY_APPEND(all->entries, all->count, shard.entries[i]);
		shard.entries[i].name = NULL;
	}
	return 0;
}

int pretrained_open(struct pretrained *out, char *const *paths, size_t count, struct error *err)
{
	struct pretrained all = { .files = xcalloc(count, sizeof(*all.files)) };
	int status = 0;

	for (size_t i = 0; i < count && status == 0; i++) {
		status = pretrained_map(&all.files[i], paths[i], err);
		all.file_count += status == 0;
		if (status == 0 && add_tensors(&all.tensors, &all.files[i], err) < 0)
			status = error_prefix(err, "'%s'", paths[i]);
	}
	if (status == 0)
		*out = all;
	else
		pretrained_release(&all);
	return status;
}

void pretrained_evict(const struct pretrained *pretrained)
{
	for (size_t i = 0; i < pretrained->file_count; i++)
		madvise(pretrained->files[i].bytes, pretrained->files[i].length, MADV_DONTNEED);
}

void pretrained_release(struct pretrained *pretrained)
{
	for (size_t i = 0; i < pretrained->file_count; i++)
		pretrained_unmap(&pretrained->files[i]);
	free(pretrained->files);
	safetensors_release(&pretrained->tensors);
	*pretrained = (struct pretrained){ 0 };
}

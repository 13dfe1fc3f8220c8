/* The state of a rank in memory that outlives its program. */
#define _GNU_SOURCE /* memfd_create */
#include "runtime/checkpoint/checkpoint_memory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/base/wire.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/private.h"
#include "lib/checkpoint/safetensors.h"
#include "lib/checkpoint/state_spool.h"
#include "lib/protocol/control.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "runtime/checkpoint/checkpoint.h"
#include "runtime/checkpoint/checkpoint_arrays.h"
#include "runtime/checkpoint/checkpoint_sender.h"
#include "runtime/job/backend.h"

#define NAME "dstrain-rank-state"

enum { MODEL, OPTIMIZER, SHARED, RESIDUALS, SCRIPT, PRIVATE, FILES };

static const char *const names[FILES] = { CHECKPOINT_MODEL,  CHECKPOINT_OPTIMIZER,
					  CHECKPOINT_SHARED, CHECKPOINT_RESIDUAL_FILE,
					  CHECKPOINT_SCRIPT, PRIVATE_KEPT };

static int collect_parts(struct checkpoint_file *files, const struct checkpoint_parts *parts,
			 bool common, const float *weight, struct error *err)
{
	struct backend *backend = parts->backend;

	checkpoint_arrays_add(&files[MODEL].arrays, "", backend->model, weight);
	checkpoint_arrays_slots(&files[OPTIMIZER].arrays, backend, backend->model);
	checkpoint_arrays_shared(&files[SHARED].arrays, parts);
	if (common)
		checkpoint_arrays_residuals(&files[RESIDUALS].arrays, parts);
	for (size_t i = 0; i < SCRIPT; i++)
		if (files[i].arrays.count || i <= OPTIMIZER)
			safetensors_header(&files[i].head, files[i].arrays.entries,
					   files[i].arrays.count,
					   i == MODEL ? backend->report.schema : NULL);
	return backend->ops->save
		       ? backend->ops->save(backend, BACKEND_COMMON, &files[SCRIPT].spool, err)
		       : 0;
}

/* Returns view_kept.owner. */
static uint32_t collect_local(struct checkpoint_file *file, struct backend *backend)
{
	struct checkpoint_local local = checkpoint_arrays_local(backend, false);
	SCOPED_JSON struct json *about = json_object_new();

	if (!local.file)
		return 0;
	json_add_text(about, "file", local.file);
	file->arrays = local.arrays;
	safetensors_header(&file->head, file->arrays.entries, file->arrays.count, about);
	return 1 + (uint32_t)local.slot;
}

static int write_parts(int fd, const struct checkpoint_memory *memory,
		       const struct checkpoint_file *files)
{
	SCOPED_BUF struct buf about = { 0 };
	SCOPED_BUF struct buf head = { 0 };

	view_put_kept(&about, &memory->about);
	for (size_t i = 0; i < FILES; i++)
		wire_put_u64(&about, checkpoint_file_bytes(&files[i]));
	wire_put_bytes(&head, about.data, about.length);
	if (file_write_all(fd, head.data, head.length) < 0)
		return -1;
	for (size_t i = 0; i < FILES; i++) {
		const struct checkpoint_arrays *arrays = &files[i].arrays;

		if (file_write_all(fd, files[i].head.data, files[i].head.length) < 0)
			return -1;
		for (size_t k = 0; k < arrays->count; k++)
			if (file_write_all(fd, arrays->entries[k].x,
					   arrays->entries[k].count * sizeof(float)) < 0)
				return -1;
		if (state_spool_copy(&files[i].spool, fd) < 0)
			return -1;
	}
	return 0;
}

int checkpoint_memory_write(struct checkpoint_memory *memory, const struct checkpoint_parts *parts,
			    const float *weight, struct error *err)
{
	struct checkpoint_file files[FILES] = { 0 };
	int status = collect_parts(files, parts, memory->about.common, weight, err), fd = -1;
	size_t bytes = 0;

	memory->about.owner = collect_local(&files[PRIVATE], parts->backend);
	for (size_t i = 0; i < FILES; i++)
		bytes += checkpoint_file_bytes(&files[i]);
	if (status == 0) {
		struct units_text size = units_show_bytes((double)bytes);

		fd = limit_memory().available_bytes >= bytes ? memfd_create(NAME, MFD_CLOEXEC)
							     : state_spool_open_on_disk(NAME);
		if (fd < 0 || write_parts(fd, memory, files) < 0)
			status = error_set(err,
					   "cannot save the weights and optimizer state (%s) for "
					   "failure recovery: %s",
					   size.text, strerror(errno));
	}
	for (size_t i = 0; i < FILES; i++)
		checkpoint_file_release(&files[i]);
	if (status < 0)
		file_close(&fd);
	else
		memory->fd = fd;
	return status;
}

/* Reads the header; returns its length, or 0. */
static size_t read_about(struct checkpoint_memory *memory, const void *bytes, size_t length,
			 uint64_t sizes[FILES])
{
	struct wire wire = wire_reader(bytes, length), about;
	size_t about_length;
	const void *at = wire_get_bytes(&wire, &about_length);

	about = wire_reader(at, about_length);
	memory->about = view_get_kept(&about);
	for (size_t i = 0; i < FILES; i++)
		sizes[i] = wire_get_u64(&about);
	return wire.failed || about.failed ? 0 : length - wire.left;
}

int checkpoint_memory_read(const struct checkpoint_memory *memory,
			   void (*take)(void *arg, const struct control_chunk *file), void *arg,
			   struct error *err)
{
	struct checkpoint_memory about;
	uint64_t sizes[FILES];
	struct stat stat;
	size_t length, at;
	char *bytes = MAP_FAILED;

	if (fstat(memory->fd, &stat) == 0)
		bytes = mmap(NULL, (size_t)stat.st_size, PROT_READ, MAP_SHARED, memory->fd, 0);
	if (bytes == MAP_FAILED)
		return error_set(err,
				 "cannot read the training state saved for failure recovery: %s",
				 strerror(errno));
	length = (size_t)stat.st_size;
	at = read_about(&about, bytes, length, sizes);
	for (size_t i = 0; i < FILES; at += sizes[i++]) {
		struct control_chunk file = { .step = memory->about.step,
					      .name = (char *)(uintptr_t)names[i],
					      .size = sizes[i],
					      .bytes = bytes + at,
					      .length = sizes[i] };

		if (sizes[i])
			take(arg, &file);
	}
	munmap(bytes, length);
	return 0;
}

void checkpoint_memory_release(struct checkpoint_memory *memory)
{
	if (memory->fd)
		close(memory->fd);
	*memory = (struct checkpoint_memory){ 0 };
}

/* Returns the next open descriptor above stderr and its target, or -1. `open` may be NULL. */
static int next_descriptor(DIR *open, char target[PATH_MAX])
{
	struct dirent *entry;
	int fd;

	memset(target, 0, PATH_MAX);
	while (open && (entry = readdir(open)))
		if (sscanf(entry->d_name, "%9d", &fd) == 1 && fd > STDERR_FILENO &&
		    fd != dirfd(open) &&
		    readlinkat(dirfd(open), entry->d_name, target, PATH_MAX - 1) >= 0)
			return fd;
	return -1;
}

static int by_rank(const void *a, const void *b)
{
	const struct checkpoint_memory *one = a, *two = b;

	if (!one->fd || !two->fd)
		return !one->fd - !two->fd;
	return one->about.rank < two->about.rank ? -1 : one->about.rank > two->about.rank;
}

void checkpoint_memory_sort(struct checkpoint_memory *memories, size_t count)
{
	if (count)
		qsort(memories, count, sizeof(*memories), by_rank);
}

size_t checkpoint_memory_inherit(struct checkpoint_memory **out)
{
	SCOPED_DIR DIR *open = opendir("/proc/self/fd");
	char target[PATH_MAX];
	size_t count = 0;

	*out = NULL;
	for (int fd; (fd = next_descriptor(open, target)) >= 0;) {
		struct checkpoint_memory memory = { .fd = fd };
		unsigned char head[128];
		uint64_t sizes[FILES];
		ssize_t got = strstr(target, NAME) ? pread(fd, head, sizeof(head), 0) : 0;

		if (got <= 0 || !read_about(&memory, head, (size_t)got, sizes))
			continue;
		fcntl(fd, F_SETFD, FD_CLOEXEC);
		ARRAY_APPEND(*out, count, memory);
	}
	checkpoint_memory_sort(*out, count);
	return count;
}

void checkpoint_memory_bequeath(const struct checkpoint_memory *memories, size_t count)
{
	SCOPED_DIR DIR *open = opendir("/proc/self/fd");
	char target[PATH_MAX];

	for (int fd; (fd = next_descriptor(open, target)) >= 0;)
		fcntl(fd, F_SETFD, FD_CLOEXEC);
	for (size_t i = 0; i < count; i++)
		if (memories[i].fd)
			fcntl(memories[i].fd, F_SETFD, 0);
}

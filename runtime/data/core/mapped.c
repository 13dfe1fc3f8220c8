/* File contents in memory, mapped and thus shared by all processes of a host where possible. */
#define _DEFAULT_SOURCE /* madvise */
#include "runtime/data/core/mapped.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/stream/decompress.h"
#include "lib/system/cache_file.h"
#include "lib/system/file.h"
#include "lib/system/spool.h"
#include "lib/system/stop.h"

enum { PIECE_BYTES = 1 << 20 };
enum { IN_MEMORY_BYTES = 256 << 20 }; /* a file up to this size is read even if the cache is full */

static bool is_compressed(int fd)
{
	char magic[DECOMPRESS_MAGIC_BYTES];
	ssize_t got = pread(fd, magic, sizeof(magic), 0);

	return got > 0 && decompress_format(magic, (size_t)got);
}

static bool map(struct mapped *out, const char *path, size_t length)
{
	SCOPED(file_close) int fd = length ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	void *bytes = MAP_FAILED;

	if (fd >= 0 && !is_compressed(fd))
		bytes = mmap(NULL, length, PROT_READ, MAP_SHARED, fd, 0);
	if (bytes == MAP_FAILED)
		return false;
	*out = (struct mapped){ .bytes = bytes, .length = length, .shared = true };
	return true;
}

static int write_decompressed(void *file, struct cache_writer *writer, struct error *err)
{
	SCOPED_FREE char *piece = xmalloc(PIECE_BYTES);
	size_t got = PIECE_BYTES;

	while (got == PIECE_BYTES)
		if (decompress_read(file, piece, PIECE_BYTES, &got, err) < 0 ||
		    spool_append(cache_output(writer), piece, got, err) < 0 ||
		    cache_progress(writer, decompress_offset(file), err) < 0)
			return -1;
	return 0;
}

/* Reads at most `limit` bytes into private memory. Leaves `err` unchanged for a longer file. */
static int mapped_read_all(struct mapped *out, const char *path, size_t limit, struct error *err)
{
	struct decompress *file;
	size_t length;
	SCOPED_FREE char *bytes = NULL;
	int status;

	if (decompress_open(&file, path, err) < 0)
		return -1;
	bytes = xmalloc(limit + 1);
	status = decompress_read(file, bytes, limit + 1, &length, err);
	decompress_close(file);
	if (status < 0 || length > limit)
		return -1;
	*out = mapped_own(TAKE(bytes), length);
	return 0;
}

/* The stated size is wrong for a truncated file or one of several parts, so it only decides where
 * the contents go. */
static int mapped_decompress(struct mapped *out, const char *path, struct error *err)
{
	struct cache_request request = { .key = "decompressed",
					 .sources = &path,
					 .source_count = 1,
					 .write = write_decompressed };
	struct decompress *file;
	struct cache_file *cached;
	uint64_t stated;
	int status;

	if (decompress_open(&file, path, err) < 0)
		return -1;
	stated = decompress_stated_size(file);
	request.keep = stated >= CACHE_SMALL_BYTES;
	request.arg = file;
	status = cache_file_open(&cached, &request, err);
	decompress_close(file);
	if (status == 0)
		*out = mapped_cached(cached);
	else if (stated && stated <= IN_MEMORY_BYTES && !stop_signal())
		status = mapped_read_all(out, path, stated, err);
	return status;
}

int mapped_open(struct mapped *out, const char *path, struct error *err)
{
	uint64_t length;

	*out = (struct mapped){ 0 };
	if (file_size(&length, path, err) < 0)
		return -1;
	return map(out, path, (size_t)length) ? 0 : mapped_decompress(out, path, err);
}

struct mapped mapped_cached(struct cache_file *file)
{
	return (struct mapped){
		.bytes = file->bytes, .length = file->length, .shared = true, .cached = file
	};
}

struct mapped mapped_own(void *bytes, size_t length)
{
	return (struct mapped){ .bytes = bytes, .length = length };
}

void mapped_forget(const struct mapped *file)
{
	if (file->shared)
		madvise((void *)(uintptr_t)file->bytes, file->length, MADV_DONTNEED);
}

void mapped_release(struct mapped *file)
{
	void *bytes = (void *)(uintptr_t)file->bytes;

	if (file->cached)
		cache_file_close(file->cached);
	else if (file->shared)
		munmap(bytes, file->length);
	else
		free(bytes);
	*file = (struct mapped){ 0 };
}

/* A growing array of bytes in a file. */
#define _GNU_SOURCE /* fallocate, madvise */
#include "lib/system/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/cache.h"
#include "lib/system/file.h"

enum { BUFFER_BYTES = 1 << 18 };

struct spool {
	int fd;
	char *place;
	uint64_t flushed; /* length of the file */
	uint64_t limit;	  /* ulimit -f; exceeding it would raise SIGXFSZ */
	struct buf pending;
	uint8_t *mapping;
	size_t mapped; /* the mapping has one more byte, so that it is never empty */
};

struct spool *spool_new(int fd, const char *place)
{
	struct spool *spool = xmalloc(sizeof(*spool));
	struct rlimit limit = { .rlim_cur = RLIM_INFINITY };

	getrlimit(RLIMIT_FSIZE, &limit);
	*spool = (struct spool){ .fd = fd, .place = xstrdup(place), .limit = limit.rlim_cur };
	return spool;
}

static void unmap(struct spool *spool)
{
	if (spool->mapping)
		munmap(spool->mapping, spool->mapped + 1);
	spool->mapping = NULL;
}

void spool_free(struct spool *spool)
{
	if (!spool)
		return;
	unmap(spool);
	file_close(&spool->fd);
	buf_release(&spool->pending);
	free(spool->place);
	free(spool);
}

static int refuse_write(const struct spool *spool, int code, struct error *err)
{
	return error_set(
		err, "cannot write converted data to %s: %s; %s", spool->place, strerror(code),
		code == EFBIG ? "raise the file size limit (ulimit -f)" : CACHE_SPACE_ADVICE);
}

int spool_write(const struct spool *spool, uint64_t at, const void *bytes, size_t length,
		struct error *err)
{
	if (at + length > spool->limit)
		return refuse_write(spool, EFBIG, err);
	for (size_t done = 0; done < length;) {
		ssize_t more = pwrite(spool->fd, (const char *)bytes + done, length - done,
				      (off_t)(at + done));

		if (more < 0 && errno != EINTR)
			return refuse_write(spool, errno, err);
		done += more > 0 ? (size_t)more : 0;
	}
	return 0;
}

int spool_read(const struct spool *spool, uint64_t at, void *out, size_t length, struct error *err)
{
	for (size_t done = 0; done < length;) {
		ssize_t more =
			pread(spool->fd, (char *)out + done, length - done, (off_t)(at + done));

		if (more == 0 || (more < 0 && errno != EINTR))
			return error_set(err, "cannot read converted data from %s: %s",
					 spool->place,
					 more ? strerror(errno) : "unexpected end of file");
		done += more > 0 ? (size_t)more : 0;
	}
	return 0;
}

static int write_pending(struct spool *spool, struct error *err)
{
	size_t length = spool->pending.length;

	if (spool_write(spool, spool->flushed, spool->pending.data, length, err) < 0)
		return -1;
	spool->flushed += length;
	spool->pending.length = 0;
	return 0;
}

int spool_append(struct spool *spool, const void *bytes, size_t length, struct error *err)
{
	if (spool->pending.length + length > BUFFER_BYTES && write_pending(spool, err) < 0)
		return -1;
	if (length < BUFFER_BYTES) {
		if (length)
			buf_add(&spool->pending, bytes, length);
		return 0;
	}
	if (spool_write(spool, spool->flushed, bytes, length, err) < 0)
		return -1;
	spool->flushed += length;
	return 0;
}

uint64_t spool_length(const struct spool *spool)
{
	return spool->flushed + spool->pending.length;
}

int spool_flush(struct spool *spool, struct error *err)
{
	struct stat about;

	if (write_pending(spool, err) < 0)
		return -1;
	if (fstat(spool->fd, &about) < 0)
		return refuse_write(spool, errno, err);
	spool->flushed = (uint64_t)about.st_size;
	return 0;
}

/* Writes the zeros if the file system cannot allocate space in advance. */
static int extend(struct spool *spool, uint64_t length, struct error *err)
{
	SCOPED_FREE char *zeros = NULL;

	if (length > spool->limit)
		return refuse_write(spool, EFBIG, err);
	if (fallocate(spool->fd, 0, (off_t)spool->flushed, (off_t)(length - spool->flushed)) == 0)
		return 0;
	if (errno == ENOSPC || errno == EDQUOT)
		return refuse_write(spool, errno, err);
	zeros = xcalloc(BUFFER_BYTES, 1);
	for (uint64_t at = spool->flushed; at < length; at += BUFFER_BYTES)
		if (spool_write(spool, at, zeros,
				length - at < BUFFER_BYTES ? length - at : BUFFER_BYTES, err) < 0)
			return -1;
	return 0;
}

int spool_resize(struct spool *spool, uint64_t length, struct error *err)
{
	if (spool_flush(spool, err) < 0 ||
	    (length > spool->flushed && extend(spool, length, err) < 0))
		return -1;
	if (length < spool->flushed && ftruncate(spool->fd, (off_t)length) < 0)
		return refuse_write(spool, errno, err);
	spool->flushed = length;
	return 0;
}

int spool_fd(const struct spool *spool)
{
	return spool->fd;
}

void *spool_map(struct spool *spool, struct error *err)
{
	void *bytes;

	if (spool_flush(spool, err) < 0)
		return NULL;
	if (spool->mapping && spool->mapped == spool->flushed)
		return spool->mapping;
	unmap(spool);
	bytes = mmap(NULL, spool->flushed + 1, PROT_READ | PROT_WRITE, MAP_SHARED, spool->fd, 0);
	if (bytes == MAP_FAILED) {
		error_set(err, "cannot map converted data in %s: %s", spool->place,
			  strerror(errno));
		return NULL;
	}
	spool->mapped = spool->flushed;
	return spool->mapping = bytes;
}

void spool_forget(const struct spool *spool)
{
	if (spool->mapping)
		madvise(spool->mapping, spool->mapped, MADV_DONTNEED);
}

bool spool_contains(const struct spool *spool, const void *address, uint64_t *at)
{
	*at = (uintptr_t)address - (uintptr_t)spool->mapping;
	return spool->mapping && *at <= spool->mapped;
}

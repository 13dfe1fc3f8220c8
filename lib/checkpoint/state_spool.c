/* A file of a checkpoint in transit. */
#define _GNU_SOURCE /* memfd_create, mkostemp */
#include "lib/checkpoint/state_spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/system/cache.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define NAME "dstrain-spool"

int state_spool_open_on_disk(const char *prefix)
{
	SCOPED_FREE char *dir = cache_path("", "", IGNORE_ERROR), *path = NULL;
	int fd;

	if (!dir) {
		errno = ENOENT;
		return -1;
	}
	dir_make(dir, IGNORE_ERROR);
	path = xasprintf("%s/%s-XXXXXX", dir, prefix);
	fd = mkostemp(path, O_CLOEXEC);
	if (fd >= 0)
		unlink(path);
	return fd;
}

/* Returns -1 with errno set on failure. */
static int read_piece(const struct state_spool *spool, size_t offset, struct buf *piece)
{
	size_t wanted = numbers_min(spool->length - offset, STATE_SPOOL_PIECE);

	piece->length = 0;
	buf_reserve(piece, wanted);
	while (piece->length < wanted) {
		ssize_t got = pread(spool->fd, piece->data + piece->length, wanted - piece->length,
				    (off_t)(offset + piece->length));

		if (got == 0)
			errno = EIO;
		if (got > 0)
			piece->length += (size_t)got;
		else if (errno != EINTR)
			return -1;
	}
	return 0;
}

int state_spool_read(const struct state_spool *spool, size_t offset, struct buf *piece,
		     struct error *err)
{
	if (read_piece(spool, offset, piece) == 0)
		return 0;
	return error_set(err, "cannot read a temporary checkpoint file: %s", strerror(errno));
}

int state_spool_copy(const struct state_spool *spool, int fd)
{
	SCOPED_BUF struct buf piece = { 0 };

	for (size_t at = 0; at < spool->length; at += piece.length)
		if (read_piece(spool, at, &piece) < 0 ||
		    file_write_all(fd, piece.data, piece.length) < 0)
			return -1;
	return 0;
}

/* Takes ownership of `fd`, which may be -1 for a failure. */
static int spool_move(struct state_spool *spool, int fd, bool on_disk)
{
	if (fd < 0 || state_spool_copy(spool, fd) < 0) {
		file_close(&fd);
		return -1;
	}
	if (spool->fd)
		close(spool->fd);
	spool->fd = fd;
	spool->on_disk = on_disk;
	return 0;
}

static void spool_warn(void)
{
	log_warn("cannot write to the cache directory: %s; keeping the checkpoint in memory until "
		 "it "
		 "is sent; to avoid this, " CACHE_ADVICE,
		 strerror(errno));
}

static int state_spool_write(struct state_spool *spool, const void *bytes, size_t length)
{
	if (!spool->moved && spool->length + length > STATE_SPOOL_PIECE) {
		spool->moved = true;
		if (spool_move(spool, state_spool_open_on_disk(NAME), true) < 0)
			spool_warn();
	}
	if (spool->on_disk) {
		if (file_write_all(spool->fd, bytes, length) == 0)
			return 0;
		spool_warn();
	}
	if ((spool->on_disk || !spool->fd) &&
	    spool_move(spool, memfd_create(NAME, MFD_CLOEXEC), false) < 0)
		return -1;
	return file_write_all(spool->fd, bytes, length);
}

int state_spool_add(struct state_spool *spool, const void *bytes, size_t length, struct error *err)
{
	if (length && state_spool_write(spool, bytes, length) < 0)
		return error_set(err, "cannot write a temporary checkpoint file: %s",
				 strerror(errno));
	spool->length += length;
	return 0;
}

void state_spool_release(struct state_spool *spool)
{
	if (spool->fd)
		close(spool->fd);
	*spool = (struct state_spool){ 0 };
}

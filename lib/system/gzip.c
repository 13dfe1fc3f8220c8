/* Reads files sequentially, and decompresses those with a gzip header; compresses bytes (zlib). */
#define ZLIB_CONST /* input of zlib is const */
#include "lib/system/gzip.h"

#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <zlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/file.h"

enum { BUFFER = 1 << 17, LARGEST_READ = 1 << 30 };

struct gzip {
	gzFile file;
	char *path;
};

int gzip_open(struct gzip **out, const char *path, struct error *err)
{
	uint64_t bytes;
	gzFile file;

	if (file_size(&bytes, path, err) < 0)
		return -1;
	memory_file(path);
	errno = ENOMEM;
	file = gzopen(path, "rbe");
	if (!file)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	gzbuffer(file, BUFFER);
	*out = xmalloc(sizeof(**out));
	**out = (struct gzip){ .file = file, .path = xstrdup(path) };
	return 0;
}

static int gzip_check(const struct gzip *file, struct error *err)
{
	size_t prefix = strlen(file->path) + 2; /* zlib puts "PATH: " in front */
	const char *reason;
	int code;

	reason = gzerror(file->file, &code);
	if (code == Z_OK || code == Z_STREAM_END)
		return 0;
	if (code == Z_BUF_ERROR)
		return error_set(err, "'%s' is truncated: unexpected end of compressed data",
				 file->path);
	if (code == Z_ERRNO)
		return error_set(err, "cannot read '%s': %s", file->path, strerror(errno));
	return error_set(err, "'%s' is corrupt: %s", file->path,
			 strlen(reason) > prefix ? reason + prefix : reason);
}

int gzip_read(struct gzip *file, void *out, size_t length, size_t *got, struct error *err)
{
	*got = 0;
	while (*got < length) {
		size_t left = length - *got;
		int more = gzread(file->file, (char *)out + *got,
				  left < LARGEST_READ ? (unsigned)left : LARGEST_READ);

		if (more <= 0)
			return gzip_check(file, err);
		*got += (size_t)more;
	}
	return 0;
}

void gzip_close(struct gzip *file)
{
	if (!file)
		return;
	gzclose_r(file->file);
	free(file->path);
	free(file);
}

void gzip_pack(struct buf *out, const void *bytes, size_t length)
{
	enum { WINDOW_BITS = 15, GZIP_HEADER = 16, MEMORY = 8 };
	z_stream stream = { 0 };
	const Bytef *at = bytes;
	int status = deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, WINDOW_BITS + GZIP_HEADER,
				  MEMORY, Z_DEFAULT_STRATEGY);

	assert(status == Z_OK);
	do { /* zlib counts in 32 bits */
		if (stream.avail_in == 0) {
			stream.next_in = at;
			stream.avail_in = length < LARGEST_READ ? (uInt)length : LARGEST_READ;
			at += stream.avail_in;
			length -= stream.avail_in;
		}
		stream.next_out = (Bytef *)buf_reserve(out, BUFFER);
		stream.avail_out = BUFFER;
		status = deflate(&stream, length ? Z_NO_FLUSH : Z_FINISH);
		out->length += BUFFER - stream.avail_out;
	} while (status == Z_OK);
	assert(status == Z_STREAM_END);
	deflateEnd(&stream);
	buf_add(out, "", 0);
}

void gzip_deflate(struct buf *out, const void *bytes, size_t length)
{
	uLongf packed = compressBound(length);
	int status =
		compress2((Bytef *)buf_reserve(out, packed), &packed, bytes, length, Z_BEST_SPEED);

	assert(status == Z_OK);
	(void)status;
	out->length += packed;
	buf_add(out, "", 0);
}

int gzip_inflate(void *out, size_t length, const void *packed, size_t packed_length)
{
	uLongf got = length;

	return uncompress(out, &got, packed, packed_length) == Z_OK && got == length ? 0 : -1;
}

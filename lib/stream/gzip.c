/* Compression with zlib. */
#define ZLIB_CONST /* input of zlib is const */
#include "lib/stream/gzip.h"

#include <assert.h>
#include <string.h>
#include <zlib.h>

#include "lib/base/buf.h"

enum { BUFFER = 1 << 17, LARGEST_READ = 1 << 30 };

/* A struct gzip is a gzFile under another name. */
struct gzip *gzip_adopt(int fd)
{
	gzFile file = gzdopen(fd, "rb");

	if (file)
		gzbuffer(file, BUFFER);
	return (struct gzip *)file;
}

int gzip_inflate_next(struct gzip *file, void *out, size_t length, uint64_t *offset,
		      const char **reason)
{
	int got =
		gzread((gzFile)file, out, length < LARGEST_READ ? (unsigned)length : LARGEST_READ);
	int code;
	const char *text = gzerror((gzFile)file, &code), *colon = strstr(text, ": ");

	*reason = colon ? colon + 2 : text; /* zlib puts "<fd:N>: " in front */
	if (got > 0)
		*offset = (uint64_t)gzoffset((gzFile)file);
	if (got > 0 || code == Z_OK || code == Z_STREAM_END)
		return got;
	return code == Z_BUF_ERROR ? GZIP_TRUNCATED
	       : code == Z_ERRNO   ? GZIP_UNREADABLE
				   : GZIP_CORRUPT;
}

void gzip_free(struct gzip *file)
{
	gzclose_r((gzFile)file);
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

/* Compression with zlib. To read a file that may be compressed, use decompress.h. */
#ifndef DSTRAIN_LIB_STREAM_GZIP_H
#define DSTRAIN_LIB_STREAM_GZIP_H

#include <stddef.h>
#include <stdint.h>

struct buf;
struct gzip;

enum { GZIP_UNREADABLE = -1, GZIP_TRUNCATED = -2, GZIP_CORRUPT = -3 };

struct gzip *gzip_adopt(int fd); /* takes ownership of a gzip file, unless it returns NULL */
/* Returns the number of bytes, 0 at the end, or a code from above with a borrowed *reason. Sets
 * *offset to the number of compressed bytes consumed so far. */
int gzip_inflate_next(struct gzip *file, void *out, size_t length, uint64_t *offset,
		      const char **reason);
void gzip_free(struct gzip *file);

/* Appends the bytes in gzip format, with fast compression. */
void gzip_pack(struct buf *out, const void *bytes, size_t length);

/* Appends the bytes as a zlib stream, with fast compression. */
void gzip_deflate(struct buf *out, const void *bytes, size_t length);
/* Inverse of gzip_deflate. Returns -1 unless the stream holds exactly `length` bytes. */
int gzip_inflate(void *out, size_t length, const void *packed, size_t packed_length);

#endif

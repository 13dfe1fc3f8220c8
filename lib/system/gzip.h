/* Reads files sequentially, and decompresses those with a gzip header (zlib). */
#ifndef DSTRAIN_LIB_SYSTEM_GZIP_H
#define DSTRAIN_LIB_SYSTEM_GZIP_H

#include <stddef.h>

struct buf;
struct error;
struct gzip;

int gzip_open(struct gzip **out, const char *path, struct error *err); /* regular files only */
/* *got is less than `length` at the end of the file only. A truncated or damaged gzip file is an
 * error at the latest when its end is read. Messages name the file. */
int gzip_read(struct gzip *file, void *out, size_t length, size_t *got, struct error *err);
void gzip_close(struct gzip *file); /* may be NULL */

/* Appends the bytes in gzip format, with fast compression. */
void gzip_pack(struct buf *out, const void *bytes, size_t length);

/* Appends the bytes as a zlib stream, with fast compression. */
void gzip_deflate(struct buf *out, const void *bytes, size_t length);
/* Inverse of gzip_deflate. Returns -1 unless the stream holds exactly `length` bytes. */
int gzip_inflate(void *out, size_t length, const void *packed, size_t packed_length);

#endif

/* Reads files sequentially, and decompresses those that start with a gzip or zstd header. */
#ifndef DSTRAIN_LIB_STREAM_DECOMPRESS_H
#define DSTRAIN_LIB_STREAM_DECOMPRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct decompress;
struct error;

enum { DECOMPRESS_MAGIC_BYTES = 4 };

/* Returns "gzip" or "zstd" for the first bytes of a compressed file, otherwise NULL. */
const char *decompress_format(const void *bytes, size_t length);
/* Fails if `plain` bytes from `packed` bytes exceed the limit of DSTRAIN_MAX_EXPANSION. */
int decompress_check_ratio(const char *path, uint64_t packed, uint64_t plain, struct error *err);

int decompress_open(struct decompress **out, const char *path, struct error *err); /* no pipes */
/* *got is less than `length` only at the end of the file. A truncated or damaged file is an error
 * at the latest when its end is read. Messages name the file. */
int decompress_read(struct decompress *file, void *out, size_t length, size_t *got,
		    struct error *err);
uint64_t decompress_offset(const struct decompress *file); /* bytes of the file consumed so far */
bool decompress_seek(struct decompress *file, uint64_t offset); /* false for compressed files */
/* Returns the decompressed size that a compressed file states, which may be wrong; 0: unknown. */
uint64_t decompress_stated_size(const struct decompress *file);
void decompress_close(struct decompress *file); /* may be NULL */

/* Codes bytes without repetitions as a zstd frame of at most entropy_bound bytes. Thread-safe. */
size_t entropy_bound(size_t count);
size_t entropy_encode(void *out, const void *bytes, size_t count);
/* Returns false unless the untrusted frame holds `count` bytes. */
bool entropy_decode(void *bytes, size_t count, const void *frame, size_t length);

#endif

/* Reads a file, a pipe or standard input incrementally. */
#ifndef DSTRAIN_LIB_SYSTEM_INPUT_H
#define DSTRAIN_LIB_SYSTEM_INPUT_H

#include <stddef.h>

struct buf;
struct error;
struct input;

/* `path` "-" is standard input. Decompresses regular files with a gzip header. */
int input_open(struct input **out, const char *path, struct error *err);
const char *input_name(const struct input *input); /* for messages */
/*
 * Appends up to `most` bytes: blocks for the first byte, then waits briefly for more. Returns 1, or
 * 0 at end of file.
 */
int input_read(struct input *input, struct buf *to, size_t most, struct error *err);
void input_close(struct input *input); /* may be NULL */

/* Returns the path of a regular file with the same contents: `path` itself or, for a pipe, an
 * in-memory copy that exists until *fd is closed. Returns NULL on error. Caller frees. */
char *input_path(const char *path, int *fd, struct error *err);

#endif

/* Reads a file, a pipe or standard input incrementally. */
#ifndef DSTRAIN_LIB_STREAM_INPUT_H
#define DSTRAIN_LIB_STREAM_INPUT_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct input;

/* `path` "-" is standard input. Decompresses regular files with a gzip or zstd header. */
int input_open(struct input **out, const char *path, struct error *err);
const char *input_name(const struct input *input); /* for messages */
/*
 * Appends up to `most` bytes: blocks for the first byte, then waits briefly for more. Returns 1, or
 * 0 at end of file.
 */
int input_read(struct input *input, struct buf *to, size_t most, struct error *err);
/* Bytes consumed and in total, as stored on disk; *total is 0 for a pipe. */
void input_progress(const struct input *input, double *done, double *total);
bool input_seek(struct input *input, size_t offset); /* false for pipes and compressed files */
void input_close(struct input *input);		     /* may be NULL */

/* Returns the path of a regular file with the same contents: `path` itself or, for a pipe, an
 * in-memory copy that exists until *fd is closed. Returns NULL on error. Caller frees. */
char *input_path(const char *path, int *fd, struct error *err);

#endif

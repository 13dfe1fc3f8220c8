/* Shared memory of the ranks of a host: one region per rank, and one pipe per ordered pair.
 * Untouched pages use no memory. */
#ifndef DSTRAIN_RUNTIME_SEGMENT_H
#define DSTRAIN_RUNTIME_SEGMENT_H

#include <stddef.h>

struct error;
struct pipe_memory;
struct pipe_sleeper;

/* Mapped memory. Zeroed is valid: none. */
struct segment {
	unsigned char *bytes; /* the per-rank regions come first */
	size_t size;
	int count; /* number of ranks */
};

/* Creates zeroed memory of fixed size; the caller owns *fd. */
int segment_make(int *fd, int count, struct error *err);
/* Maps the memory that another rank has created, after checking its size and seals. */
int segment_map(struct segment *out, int fd, int count, struct error *err);
void segment_release(struct segment *segment);

/* Ranks are given by their index on the host. */
struct pipe_memory *segment_pipe(const struct segment *segment, int from, int to);
struct pipe_sleeper *segment_sleeper(const struct segment *segment, int number);

#endif

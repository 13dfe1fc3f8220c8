/*
 * Indices of the coordinates in a payload: ascending, as Rice codes of their differences. The
 * maximum length follows from `chosen` and `count` for any set, and for random ones the mean is
 * within a tenth of a bit of the optimum; blocks of fields as wide as their largest difference need
 * slightly more per index. All coordinates, or none, take no bytes.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_INDICES_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_INDICES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct index_writer {
	unsigned char *at;
	uint64_t bits; /* not written yet: `filled` bits, from the lowest */
	unsigned filled;
	unsigned low; /* low bits of a difference, written unchanged */
	bool silent;
	size_t next; /* smallest valid next index */
};

struct index_reader {
	const unsigned char *at, *end;
	uint64_t bits;
	unsigned filled;
	unsigned low;
	bool silent;
	size_t next, count;
};

/* Maximum bytes of `chosen` indices below `count`; at most 2^32 coordinates. */
size_t indices_bound(size_t chosen, size_t count);

/* Exactly `chosen` calls of indices_put must follow, with ascending indices. */
struct index_writer indices_write(unsigned char *at, size_t chosen, size_t count);
void indices_put(struct index_writer *writer, size_t index);
unsigned char *indices_end(struct index_writer *writer); /* end of the written bytes */

struct index_reader indices_read(const unsigned char *bytes, size_t length, size_t chosen,
				 size_t count);
/* Reads the next index, below count and above the previous one; false: there is none, or it is
 * invalid. */
bool indices_next(struct index_reader *reader, size_t *index);
bool indices_ended(const struct index_reader *reader); /* true if all bits were read */

#endif

/*
 * Encodes ascending coordinate indices as Rice codes of their gaps. The maximum length depends
 * only on `chosen` and `count`. For random sets, the mean is within 0.1 bit per index of the
 * optimum; fixed-width blocks would need slightly more. A full or empty set takes no bytes.
 */
#ifndef DSTRAIN_LIB_BASE_INDICES_H
#define DSTRAIN_LIB_BASE_INDICES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct index_writer {
	unsigned char *at;
	uint64_t bits; /* the lowest `filled` bits are pending */
	unsigned filled;
	unsigned low; /* low bits of each gap, stored verbatim */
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

/* Returns the maximum bytes for `chosen` indices below `count`, which is below 2^32. */
size_t indices_bound(size_t chosen, size_t count);

/* Exactly `chosen` calls of indices_put must follow, with ascending indices. */
struct index_writer indices_write(unsigned char *at, size_t chosen, size_t count);
void indices_put(struct index_writer *writer, size_t index);
unsigned char *indices_end(struct index_writer *writer); /* end of the written bytes */

struct index_reader indices_read(const unsigned char *bytes, size_t length, size_t chosen,
				 size_t count);
/* Reads the next index. Returns false if it is missing, out of range or not ascending. */
bool indices_next(struct index_reader *reader, size_t *index);
bool indices_ended(const struct index_reader *reader); /* true if all bits were read */

#endif

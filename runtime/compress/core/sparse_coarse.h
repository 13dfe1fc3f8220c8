/* Sparse payloads with 2-bit values: two magnitudes as float32, each value's sign and choice of
 * magnitude, and then the indices. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_SPARSE_COARSE_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_SPARSE_COARSE_H

#include <stddef.h>

struct compress_pairs;
struct error;

/* Like sparse_bound, sparse_pack and sparse_unpack. Packing replaces the values with those that a
 * receiver decodes. */
size_t sparse_coarse_bound(size_t chosen, size_t count);
size_t sparse_coarse_pack(struct compress_pairs *pairs, size_t count, unsigned char *out);
int sparse_coarse_unpack(const unsigned char *bytes, size_t length, size_t chosen, size_t first,
			 size_t count, struct compress_pairs *pairs, struct error *err);

#endif

/* Sparse payloads: the selected values as float32, followed by their indices. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_SPARSE_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_SPARSE_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/compress/core/select.h"

struct buf;
struct compress_conditions;
struct compress_pairs;
struct error;

/* Returns the number of coordinates for a fraction `share` of `count`. */
size_t sparse_share(double share, size_t count);

/* Returns the maximum payload bytes for `chosen` coordinates. */
size_t sparse_bound(size_t chosen, size_t count);

/* Exactly `chosen` elements of x are in `selection`. Returns the number of bytes written. */
size_t sparse_encode(const float *x, size_t count, struct select_threshold selection, size_t chosen,
		     unsigned char *out);
int sparse_decode_add(const unsigned char *bytes, size_t length, size_t chosen, float scale,
		      float *y, size_t count, struct error *err);
/* Convert between index-value pairs and this payload. Indices ascend, are offset by `first`, and
 * span `count` elements. */
size_t sparse_pack(const uint32_t *indices, const float *values, size_t chosen, size_t first,
		   size_t count, unsigned char *out);
int sparse_unpack(const unsigned char *bytes, size_t length, size_t chosen, size_t first,
		  size_t count, struct compress_pairs *pairs, struct error *err);

/* Appends a warning and returns true if the ranks have non-IID labels. */
bool sparse_advise(const struct compress_conditions *conditions, struct buf *out);

/* Header with the number of coordinates, for payloads of variable size. */
enum { SPARSE_HEADER = 4 };
void sparse_put_header(unsigned char *out, size_t chosen);
int sparse_get_header(const unsigned char *bytes, size_t length, size_t most, size_t *chosen,
		      struct error *err);
/* The functions above for payloads with a header and at most `most` coordinates. */
size_t sparse_bound_upto(size_t most, size_t count);
size_t sparse_encode_any(const float *x, size_t count, struct select_threshold selection,
			 size_t chosen, unsigned char *out);
int sparse_decode_any(const unsigned char *bytes, size_t length, size_t most, float scale, float *y,
		      size_t count, struct error *err);
int sparse_unpack_any(const unsigned char *bytes, size_t length, size_t most, size_t first,
		      size_t count, struct compress_pairs *pairs, struct error *err);
/* compress_sparse.chosen for a scheme that may send every coordinate. */
size_t sparse_all(const void *params, size_t count);

#endif

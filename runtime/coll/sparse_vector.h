/*
 * Sparse vectors as index-value pairs, with delta-coded indices on the wire. A vector that has all
 * coordinates is dense and does not use its indices. Based on the sparse streams of Renggli et al.,
 * "SparCML: high-performance sparse communication for machine learning", SC 2019. Because the
 * indices of a nearly full vector take only a bit or two each, the dense form is smaller only when
 * nearly all coordinates are present.
 */
#ifndef DSTRAIN_RUNTIME_COLL_SPARSE_VECTOR_H
#define DSTRAIN_RUNTIME_COLL_SPARSE_VECTOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;

struct sparse_vector {
	size_t space;	   /* number of coordinates, at most UINT32_MAX */
	size_t count;	   /* number of pairs */
	uint32_t *indices; /* [count], ascending */
	float *values;	   /* [count] */
	size_t room;	   /* capacity of both arrays */
};

/* Ensures capacity for `count` pairs, keeping the existing pairs. Never shrinks. */
void sparse_vector_reserve(struct sparse_vector *vector, size_t count);
/* Leaves the vector zeroed. */
void sparse_vector_release(struct sparse_vector *vector);

static inline bool sparse_vector_is_dense(const struct sparse_vector *vector)
{
	return vector->count == vector->space;
}

/* Position of the first pair whose index is at least `index`, or count. */
size_t sparse_vector_find(const struct sparse_vector *vector, size_t index);

/*
 * sum = x + y, for three distinct vectors with the same `space`. Coordinates present in only one
 * operand are copied exactly. Zero sums remain as pairs, so that sizes do not depend on values.
 * Applies sparse_vector_densify to the result.
 */
void sparse_vector_sum(struct sparse_vector *sum, const struct sparse_vector *x,
		       const struct sparse_vector *y);
/* Makes the vector dense if that is smaller on the wire. Missing coordinates become -0, the
 * additive identity. */
void sparse_vector_densify(struct sparse_vector *vector);

/* The coordinates [start, start + space) on the wire: values, then indices. */
struct sparse_part {
	size_t start, space;
};
/* Copies the coordinates of `part` to `cut`, with indices relative to the part's start. */
void sparse_vector_cut(struct sparse_vector *cut, const struct sparse_vector *vector,
		       const struct sparse_part *part);
/* Writes the part's pairs, sets their number, and returns their length in bytes. */
size_t sparse_vector_pack(const struct sparse_vector *vector, const struct sparse_part *part,
			  size_t *count, unsigned char *out);
/* Appends `count` pairs of a part to the vector, whose existing indices must precede the part.
 * Validates the bytes, which come from a peer; on error, the vector is unchanged. */
int sparse_vector_unpack(struct sparse_vector *vector, const struct sparse_part *part, size_t count,
			 const unsigned char *bytes, size_t length, struct error *err);

#endif

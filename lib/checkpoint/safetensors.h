/* The safetensors format: u64 length, JSON header, raw little-endian data. Writes float32, and also
 * reads other types. */
#ifndef DSTRAIN_LIB_CHECKPOINT_SAFETENSORS_H
#define DSTRAIN_LIB_CHECKPOINT_SAFETENSORS_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct json;

enum { SAFETENSORS_DIMS = 8 };

struct safetensor {
	char *name;
	size_t dim[SAFETENSORS_DIMS], rank;
	size_t count;
	const float *x; /* to write; borrowed */
	/* When read: points into the file's bytes, unaligned, with the element type `type`. NULL if
	 * only the header was read. */
	const unsigned char *bytes;
	size_t type, start; /* offset within the data, which follow the header */
	bool transposed;    /* a matrix whose columns are contiguous in `bytes` */
};

/*
 * Appends the header; the arrays follow in their order, without gaps. `schema` is added to the
 * metadata under that name, unless the header would exceed the limit of readers; NULL: no metadata.
 * Returns the bytes of the arrays.
 */
size_t safetensors_header(struct buf *out, const struct safetensor *tensors, size_t count,
			  const struct json *schema);
/* Like safetensors_header, for arrays with an element type such as "BF16". */
size_t safetensors_header_as(struct buf *out, const struct safetensor *tensors, size_t count,
			     const char *type);

/* Validates all offsets against `length`. The result owns the names; its arrays point into `bytes`,
 * which must outlive it. */
struct safetensors {
	struct safetensor *entries;
	size_t count;
};
int safetensors_read(struct safetensors *out, const void *bytes, size_t length, struct error *err);
/* Returns the offset of the data, or 0 if `bytes` is too short to tell. */
size_t safetensors_header_length(const void *bytes, size_t length);
/* Returns the schema from the metadata in a file's first bytes, or NULL. Caller frees. */
struct json *safetensors_schema(const void *bytes, size_t length);
/* Reads only the header, from the first bytes of a file with `size` bytes. */
int safetensors_read_header(struct safetensors *out, const void *bytes, size_t length, size_t size,
			    struct error *err);
/* Adds a tensor from another file format, with an element type such as "F32", to *file, which
 * starts zeroed. Copies its name. Returns its size in bytes. */
size_t safetensors_add(struct safetensors *file, const struct safetensor *tensor, const char *type);
/* True if both tensors have the same type and values. */
bool safetensor_equal(const struct safetensor *a, const struct safetensor *b);
size_t safetensor_size(const struct safetensor *tensor);      /* in bytes, as read */
const char *safetensor_type(const struct safetensor *tensor); /* as read: "F32", "BF16" */
/* Converts a tensor that was read to floats, which may lose precision. */
void safetensor_floats(const struct safetensor *tensor, float *to); /* [count] */
const struct safetensor *safetensors_find(const struct safetensors *file, const char *name);
void safetensors_release(struct safetensors *file);

#endif

/* Reader of NumPy .npy files. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_NPY_FILE_H
#define DSTRAIN_RUNTIME_DATA_CORE_NPY_FILE_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/data/core/mapped.h"

struct error;

enum { NPY_MOST_RANK = 5 };

struct npy_file {
	const char *path; /* borrowed */
	struct mapped file;
	char kind;    /* 'f', 'i' or 'u' */
	size_t width; /* bytes per element */
	size_t rank, dim[NPY_MOST_RANK];
	size_t count; /* number of elements */
	const uint8_t *elements;
};

/* C order and little-endian only. Checks that no dimension is 0 and that all elements are
 * present. */
int npy_file_open(struct npy_file *out, const char *path, struct error *err);
double npy_file_element(const struct npy_file *file, size_t i);
void npy_file_release(struct npy_file *file);

#endif

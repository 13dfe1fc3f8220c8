/* Reader of NumPy arrays, in .npy files and .npz archives. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_NPY_FILE_H
#define DSTRAIN_RUNTIME_DATA_CORE_NPY_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/data/core/mapped.h"

struct buf;
struct error;
struct npz_query;

enum { NPY_MOST_RANK = 5 };

struct npy_file {
	const char *path; /* borrowed */
	char *array;	  /* name within the archive; NULL: a .npy file */
	char *name;	  /* quoted path and array name, for messages */
	struct mapped file;
	char kind; /* 'f', 'i' or 'u' for numbers, 'U' or 'S' for text */
	bool big_endian;
	size_t width; /* bytes per element */
	size_t rank, dim[NPY_MOST_RANK];
	size_t stride[NPY_MOST_RANK]; /* in elements */
	size_t count;		      /* number of elements */
	size_t present;		      /* elements that can be read; see npy_file_peek */
	const uint8_t *elements;
};

/* Checks that no dimension is 0 and that the file has all elements. `query` selects the array if
 * the file is an archive. */
int npy_file_open(struct npy_file *out, const char *path, const struct npz_query *query,
		  struct error *err);
/* Like npy_file_open, but reads only the first elements of an array in an archive. */
int npy_file_peek(struct npy_file *out, const char *path, const struct npz_query *query,
		  struct error *err);
/* Like error_file, but also names the array of an archive. */
int npy_file_error(struct error *err, const struct npy_file *file, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Adds the file and a sample, counted from 0, to an error. Returns -1. */
int npy_file_blame(const struct npy_file *file, size_t sample, struct error *err);
bool npy_file_has_text(const struct npy_file *file);
/* Returns the number at index `i`, in the order of storage. */
double npy_file_element(const struct npy_file *file, size_t i);
/* Replaces `out` with the text at index `i`, in UTF-8. Returns false if it is not valid text. */
bool npy_file_text(const struct npy_file *file, size_t i, struct buf *out);
void npy_file_release(struct npy_file *file);

#endif

/* NumPy arrays as the samples of a dataset. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_NPY_SAMPLES_H
#define DSTRAIN_RUNTIME_DATA_CORE_NPY_SAMPLES_H

#include <stddef.h>

struct dataset;
struct error;
struct npy_file;

/* Returns the shape of one sample of an array. [count][28][28] is one plane: {1, 28, 28}. */
struct shape npy_samples_shape(const size_t *dim, size_t rank);
/* Makes the last axis of an array of images the first axis of each sample. Moves no data. */
void npy_samples_move_channels(struct npy_file *x);
/* Appends the samples, and may take over x->file. Bytes and float32 in C order are used in place;
 * other layouts are converted once, into the cache. */
int npy_samples_add(struct dataset *out, struct npy_file *x, struct error *err);
/* Like npy_samples_add, but sets only the count, shape and stride, and checks only some values. */
int npy_samples_count(struct dataset *out, const struct npy_file *x, struct error *err);
/* Returns the number of features that lose a noticeable part of their spread as float32, and sets
 * *first to the first of them. Examines only some values. */
size_t npy_samples_rounded(const struct npy_file *x, size_t *first);

#endif

/* The frozen base of a model with LoRA adapters: tensors that stay outside the parameter block. */
#ifndef DSTRAIN_RUNTIME_MODEL_BASE_H
#define DSTRAIN_RUNTIME_MODEL_BASE_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct model;
struct safetensors;
struct tensor;

/* Returns the frozen tensors, whose offsets are unused. Without LoRA there are none. */
const struct tensor *base_tensors(const struct model *model, size_t *count);

/*
 * Points the frozen tensors at the arrays of `file`, which must have exactly their names and
 * shapes; a matrix may be `transposed`. Required before the first pass. The arrays' bytes must
 * outlive the model, `file` need not. Vectors and position embeddings are copied as float32.
 */
int base_attach(struct model *model, const struct safetensors *file, struct error *err);
/* Replaces the attached matrices with int8 copies, which are converted once and kept in the host's
 * cache. `paths` are the files that hold the attached arrays. */
int base_quantise(struct model *model, const char *const *paths, size_t count, struct error *err);

/* Adds (alpha / rank) B A to `matrix`, the values of the frozen tensor `name` as [outputs][inputs],
 * or as [inputs][outputs] if `transposed`. Returns false if the tensor has no adapter. */
bool base_merge(const struct model *model, const float *weight, const char *name, float *matrix,
		bool transposed);

#endif

/* Reads a model's weights from a safetensors file, as written by dstrain or PyTorch. */
#ifndef DSTRAIN_RUNTIME_MODEL_WEIGHTS_H
#define DSTRAIN_RUNTIME_MODEL_WEIGHTS_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct json;
struct model;
struct part;
struct pretrained_file;
struct safetensor;
struct safetensors;
struct tensor;

/* Checks that the file has exactly these tensors, each with its whole shape. */
int weights_check(const struct tensor *tensors, size_t count, const struct safetensors *file,
		  struct error *err);
/* Sets *slice to the elements that a rank holds of a tensor in a checked file, in the file's type
 * and layout. Copies them unless they are contiguous; returns that copy to be freed, or NULL. */
void *weights_slice(struct safetensor *slice, const struct tensor *tensor,
		    const struct safetensors *file);

/*
 * Copies weights from a parsed file, whose tensor names and shapes must match the model
 * exactly. The error lists all missing, unexpected and misshapen tensors. Converts other dtypes to
 * float32. Changes `weight` only on success. A part of a model reads from the file of the whole.
 */
int weights_copy(float *weight, const struct model *model, const struct safetensors *file,
		 struct error *err);
/* Checks only a file's header, and sets to[i] to the destination of its array i within `weight`. */
int weights_place(float *weight, const struct model *model, const struct safetensors *file,
		  float **to, struct error *err);
/* Like weights_copy, from a path. Also accepts other layouts that the model's preset can read. */
int weights_read_file(float *weight, const struct model *model, const char *path,
		      struct error *err);
/* Maps a file that holds the model's block of weights exactly, as checkpoints do, and returns that
 * block, which is read-only. Returns NULL, and leaves *file as it is, for any other file. */
float *weights_map(struct pretrained_file *file, const struct model *model, const char *path);
/* Reads the shared tensors from `path`, and the others from the checkpoint file `private_path`. */
int weights_read_personal(float *weight, const struct model *model, const char *path,
			  const char *private_path, struct error *err);
/* Writes a safetensors file for PyTorch, and for Hugging Face transformers if it has the
 * architecture. For `schema`, see safetensors_header. */
int weights_write_file(const float *weight, const struct model *model, const struct json *schema,
		       const char *path, struct error *err);
/* True if weights_read_file also accepts weights with a longer context. The preset may be empty. */
bool weights_shorten(const struct part *preset);
bool weights_has_tensor(const struct tensor *tensors, size_t count, const char *name);

#endif

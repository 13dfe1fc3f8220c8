/* Exports a trained model to ONNX. */
#ifndef DSTRAIN_RUNTIME_INFER_EXPORT_H
#define DSTRAIN_RUNTIME_INFER_EXPORT_H

#include <stdbool.h>

struct error;
struct job;

/* Exports the safetensors file `model` to `path`, as safetensors or else as ONNX. Reads the
 * job's training data only if the model file has no schema. */
int export_file(const struct job *job, const char *model, const char *path, bool safetensors,
		struct error *err);

#endif

/* A trained model as a file of ONNX, which other programs run. */
#ifndef DSTRAIN_RUNTIME_INFER_EXPORT_H
#define DSTRAIN_RUNTIME_INFER_EXPORT_H

struct error;
struct job;

/* Writes the weights of the safetensors file `model` to `path`, whose name tells
 * the format. Only if that has no schema, the
 * job's training data are read. */
int export_file(const struct job *job, const char *model, const char *path, struct error *err);

#endif

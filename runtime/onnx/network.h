/* Exports the layers of a model as ONNX operators. */
#ifndef DSTRAIN_RUNTIME_ONNX_NETWORK_H
#define DSTRAIN_RUNTIME_ONNX_NETWORK_H

struct error;
struct graph;
struct model;
struct shape;

/* Adds the model, without its loss, applied to `input`. The weights become constants and must
 * outlive the graph. Returns the output and sets its per-sample *shape, or returns NULL with err
 * naming an unsupported layer. */
const char *network_add(struct graph *graph, const struct model *model, const float *weight,
			const char *input, struct shape *shape, struct error *err);

#endif

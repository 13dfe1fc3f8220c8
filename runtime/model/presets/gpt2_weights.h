/* Reads GPT-2 weights in the layouts of other programs. */
#ifndef DSTRAIN_RUNTIME_MODEL_PRESETS_GPT2_WEIGHTS_H
#define DSTRAIN_RUNTIME_MODEL_PRESETS_GPT2_WEIGHTS_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct model;
struct safetensors;

/* See struct preset. The model must come from preset gpt. */
int gpt2_weights_read(const struct model *model, const void *bytes, size_t length,
		      struct safetensors *out, struct error *err);
int gpt2_weights_adapt(struct safetensors *file, struct error *err);
bool gpt2_weights_transposes(const char *tensor);

#endif

/* A model's layers with parameters, FLOPs and memory, as text and JSON. */
#ifndef DSTRAIN_CMD_CHECK_LAYERS_H
#define DSTRAIN_CMD_CHECK_LAYERS_H

#include <stddef.h>

struct job_load;
struct json;
struct model;

/* `ranks` share the batch of a step. */
void layers_print(const struct job_load *load, const struct model *model, size_t ranks);
struct json *layers_json(const struct job_load *load, const struct model *model, size_t ranks);

#endif

/* The schema stored in a model file, which maps samples to inputs and labels to outputs. See
 * dstrain-model(5), and schema_table.h for tables. */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_SCHEMA_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_SCHEMA_H

#include <stddef.h>

struct dataset;
struct error;
struct json;
struct label_classes;

/* Returns the list of classes; caller frees. `outputs` is their count in the model, or 0. Classes
 * without a sample have no name, but a number. */
struct json *schema_classes(const struct label_classes *classes, size_t outputs);
/* Returns the schema of non-tabular samples: "label", "shape" and, for bytes, the scaling of
 * "channels". If `classes` is NULL, the labels are class indices. */
struct json *schema_of_samples(const struct dataset *dataset, const struct label_classes *classes);

/* Restores the dataset metadata needed to build the model (job_model_env); the stride is 0 unless
 * the samples are bytes. Release `out` even after failure. */
int schema_describe(const struct json *schema, struct dataset *out, struct error *err);

/* Finishes loading a memory-mapped format: drops its pages, and adds the schema. */
void schema_finish(struct dataset *dataset);

#endif

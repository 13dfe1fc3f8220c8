/* Mapping of samples to model inputs, and of labels to outputs, as the model's file records it:
 * dstrain-model(5). */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SCHEMA_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SCHEMA_H

#include <stdbool.h>
#include <stddef.h>

struct cells_code;
struct dataset;
struct error;
struct frame;
struct json;
struct label_classes;

/* The training part of a table. All pointers are borrowed. */
struct schema {
	const struct frame *train;
	const struct cells_code *code;
	bool fills;			     /* missing numbers are replaced by means */
	const struct label_classes *classes; /* empty: regression */
	size_t outputs;	     /* classes that the recipe declares; 0: those of the samples */
	double shift, scale; /* scaling of regression targets; scale 0: unscaled */
};

/*
 * "label" has the column and its "classes" in order, or the "shift" and "scale" of regression
 * targets; "inputs" has for each input its column, and either the "word" that it counts, or the
 * scaling of the number, (x - shift) / scale, and its replacement if "missing". Columns without
 * names have their number from 1. Caller frees.
 */
struct json *schema_json(const struct schema *schema);
/* Schema of samples that are no table: "label", "shape", and of bytes the scaling of "channels".
 * `classes` NULL: labels are class numbers. */
struct json *schema_of_samples(const struct dataset *dataset, const struct label_classes *classes);

/* Reads back what a model needs to know of its samples (job_model_env); stride 0: not bytes. `out`
 * is releasable after failure, too. */
int schema_describe(const struct json *schema, struct dataset *out, struct error *err);

/* Ends the load of a format whose files are mapped: adds the schema, or releases the dataset if
 * `status` is a failure. Returns `status`. */
int schema_finish(struct dataset *dataset, int status);

#endif

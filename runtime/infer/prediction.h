/* Predictions as lines of text, in CSV or JSON. */
#ifndef DSTRAIN_RUNTIME_INFER_PREDICTION_H
#define DSTRAIN_RUNTIME_INFER_PREDICTION_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/text/vocabulary.h"

struct buf;
struct csv_writer;
struct json;

/* Zeroed is valid. */
struct prediction_format {
	bool json;
	bool all;		   /* the probability of every class */
	bool margins;		   /* see model_has_margins */
	struct csv_writer *writer; /* borrowed; raw for JSON */
	size_t classes;
	char **names; /* [classes] text of each class; for JSON, its value */
	char **keys;  /* [classes] unique names of their probabilities; for JSON, quoted */
	struct vocabulary columns; /* CSV columns or JSON keys of a prediction, in order */
	double shift, scale;
};

/* `label`: that of the schema. `out` has json, all, margins and writer set. */
void prediction_format_init(struct prediction_format *out, const struct json *label);
/* Names of the columns in CSV. `kept`: those of the input, before ours. */
void prediction_header(const struct prediction_format *format, const struct buf *kept,
		       struct buf *out);
/* Appends a line for one sample. False: a number is not finite. */
bool prediction_add(const struct prediction_format *format, const char *kept, size_t length,
		    const float *outputs, size_t count, struct buf *out);
/* Appends the line of an invalid record. */
void prediction_add_empty(const struct prediction_format *format, const char *kept, size_t length,
			  struct buf *out);
void prediction_format_release(struct prediction_format *format);

#endif

/* Formats predictions as lines of CSV or JSON. */
#ifndef DSTRAIN_RUNTIME_INFER_PREDICTION_H
#define DSTRAIN_RUNTIME_INFER_PREDICTION_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/text/vocabulary.h"

struct buf;
struct csv_writer;
struct json;

/* A zeroed struct is valid. */
struct prediction_format {
	bool json;
	bool all;		   /* include the probability of every class */
	bool margins;		   /* see model_has_margins */
	struct csv_writer *writer; /* borrowed; raw for JSON */
	size_t classes;
	char **names;		   /* [classes] class names; for JSON, as JSON values */
	char **keys;		   /* [classes] unique probability column names; quoted for JSON */
	struct vocabulary columns; /* CSV columns or JSON keys of a prediction, in order */
	double shift, scale;
};

/* `label` comes from the schema. The caller sets json, all, margins and writer first. */
void prediction_format_init(struct prediction_format *out, const struct json *label);
/* Appends the CSV header. `kept` holds the input's column names, which come first. */
void prediction_header(const struct prediction_format *format, const struct buf *kept,
		       struct buf *out);
/* Appends the line for one sample. Returns false if an output is not finite. */
bool prediction_add(const struct prediction_format *format, const char *kept, size_t length,
		    const float *outputs, size_t count, struct buf *out);
/* Appends an empty prediction for an invalid record. */
void prediction_add_empty(const struct prediction_format *format, const char *kept, size_t length,
			  struct buf *out);
void prediction_format_release(struct prediction_format *format);

#endif

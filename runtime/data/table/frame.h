/* A parsed table: numeric, categorical and text columns, and one label column. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/config/opt.h"
#include "runtime/data/table/cells.h"
#include "runtime/data/text/numeral.h"

struct error;

enum frame_header { HEADER_AUTO, HEADER_YES, HEADER_NO };
enum frame_missing { MISSING_ERROR, MISSING_MEAN, MISSING_DROP };

struct frame_params {
	char *label, *group;	/* empty or NULL: the last column, and no group split */
	int header, missing;	/* enum frame_header, frame_missing */
	int delimiter, decimal; /* index into dialect_names, and enum decimal */
	bool quote;
	struct opt_texts categorical, text, omit;
	size_t version; /* 1: match columns by position, header on line 1, parse as float */
};

struct column {
	const char *name; /* NULL: the file has no header */
	enum cell_kind kind;
	bool groups; /* key of the group split, stored in frame.groups; not a feature */
	size_t slot; /* index into a row of frame.x or frame.cells */
	size_t missing, missing_line; /* count of missing values, and the line of the first */
	bool whole;		      /* has a number without a decimal separator */
	signed char percent; /* 1: values have percent signs; -1: they do not; 0: unknown */
	const char *pointed; /* first value whose point may be a thousands separator */
	size_t pointed_line;
};

/* One or more files in memory. Zeroed is valid and empty. */
struct frame {
	const char *path;   /* path of the first file */
	const char **paths; /* [capacity] file of each sample; NULL: a single file */
	struct buf text;    /* storage for names, cells and labels */
	struct buf *texts;  /* [text_count] storage for the other files */
	size_t text_count;
	size_t count, capacity;
	struct column *columns; /* [width] */
	size_t width;
	size_t numbers, words; /* count of numeric columns, and of categorical and text columns */
	double *x;	       /* [count][numbers] */
	char **cells;	       /* [count][words] */
	char **labels;	       /* [count] */
	char **groups;	       /* [count]; NULL: no group */
	size_t *lines;	       /* [count], line of each sample */
	double *mean, *deviation; /* [numbers] statistics of the training split */
	enum decimal decimal;
};

/*
 * Reads a file into a zeroed frame, which must be released even after failure. Missing values are
 * an error, are dropped, or stay NAN until missing_fill. `train` is the first training file, whose
 * columns and decimal separator apply, or NULL when reading that file. Appends a line to `notes`
 * for each uncertain guess.
 */
int frame_read(struct frame *frame, const char *path, const struct frame_params *params,
	       const struct frame *train, struct buf *notes, struct error *err);
/* Standardises with the means and standard deviations of `train`. `train` may be `frame` itself,
 * but only in the last call. */
void frame_standardise(struct frame *frame, struct frame *train);
/* Moves the numeric columns out of the frame as floats [count][numbers]. Caller frees. */
float *frame_take_floats(struct frame *frame);
const char *frame_path(const struct frame *frame, size_t i); /* file that contains sample i */
size_t frame_label(const struct frame *frame);		     /* index of the label column */
void frame_release(struct frame *frame);

#endif

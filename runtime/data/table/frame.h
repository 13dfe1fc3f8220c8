/* A table of samples: columns of numbers, of words, and one of labels. */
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
	char *label, *group;	/* empty or NULL: the last, and none */
	int header, missing;	/* enum frame_header, frame_missing */
	int delimiter, decimal; /* in dialect_names, enum decimal */
	bool quote;
	struct opt_texts categorical, text, omit;
	size_t version; /* 1: columns by place, names in the first line, numbers as floats */
};

struct column {
	const char *name; /* NULL: the file has no column names */
	enum cell_kind kind;
	bool groups;		      /* no input: its values are frame.groups */
	size_t slot;		      /* index in a row of numbers or of words */
	size_t missing, missing_line; /* missing numbers, and the line of the first */
	bool whole;		      /* has a number without a decimal separator */
	signed char percent;	      /* 1: its numbers have per cent signs, -1: none, 0: unknown */
	const char *pointed;	      /* the first number whose point may separate thousands */
	size_t pointed_line;
};

/* One file in memory, or several. Zeroed is valid and empty. */
struct frame {
	const char *path;   /* of the first file */
	const char **paths; /* [room] file of each sample; NULL: all are in one */
	struct buf text;    /* holds the names, words and labels */
	struct buf *texts;  /* [text_count] of the other files */
	size_t text_count;
	size_t count, room;
	struct column *columns; /* [width] */
	size_t width;
	size_t numbers, words;	  /* number of numeric columns, and of category and text columns */
	double *x;		  /* [count][numbers] */
	char **cells;		  /* [count][words] */
	char **labels;		  /* [count] */
	char **groups;		  /* [count]; NULL: no group */
	size_t *lines;		  /* [count], line of each sample */
	double *mean, *deviation; /* [numbers], of the training samples */
	enum decimal decimal;
};

/*
 * Reads a file into a zeroed frame, which is releasable after failure, too. Missing numbers are
 * refused, dropped, or NAN until missing_fill. `train`: the first file of the training part, whose
 * columns and decimal separator are used; NULL: this is it. Adds each assumption that may be wrong
 * to `notes`, one per line.
 */
int frame_read(struct frame *frame, const char *path, const struct frame_params *params,
	       const struct frame *train, struct buf *notes, struct error *err);
/* Subtracts the means of `train` and divides by its deviations; `train` may be this frame, but only
 * in the last call. */
void frame_standardise(struct frame *frame, struct frame *train);
/* Converts the numbers to floats, [count][numbers], owned by the caller, and removes them from the
 * frame. */
float *frame_take_floats(struct frame *frame);
const char *frame_path(const struct frame *frame, size_t i); /* of the file of a sample */
size_t frame_label(const struct frame *frame);		     /* index of the label column */
void frame_release(struct frame *frame);

#endif

/* A parsed table: numeric, categorical and text columns, and one label column. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/config/opt.h"
#include "runtime/data/table/cells.h"
#include "runtime/data/table/dialect.h"
#include "runtime/data/text/numeral.h"

struct table_conversion;
struct error;
struct frame;
struct frame_rows;
struct table_join;

enum frame_header { HEADER_AUTO, HEADER_YES, HEADER_NO };
enum frame_missing { MISSING_ERROR, MISSING_MEAN, MISSING_DROP };

struct frame_params {
	char *label, *group;	/* empty or NULL: the last column, and no group split */
	char *id;		/* NULL: the rows have no identifier */
	int header, missing;	/* enum frame_header, frame_missing */
	int delimiter, decimal; /* index into dialect_names, and enum decimal */
	bool quote;
	struct opt_texts categorical, text, omit, na_values, fields;
	const struct frame *train; /* not an option: the first training file, when reading others */
	struct table_join *join;   /* not an option; NULL unless other hosts have more columns */
	size_t version; /* 1: match columns by position, header on line 1, parse as float */
};

/* Returns the table keys within the params of a table format. */
const struct frame_params *csv_frame_params(const void *params);

struct column {
	const char *name; /* NULL: the file has no header */
	enum cell_kind kind;
	bool groups; /* key of the group split, or ID of a join; not a feature */
	size_t slot; /* index among the numeric columns, or among the word columns */
	size_t missing, missing_line; /* count of missing values, and the line of the first */
	bool whole;		      /* has a number without a decimal separator */
	struct numeral_unit unit;
	char pointed[32]; /* first value whose point may be a thousands separator */
	size_t pointed_line;
};

/* The columns of one or more files, and a set of their rows. Zeroed is valid and empty. */
struct frame {
	const char *path;	/* path of the first file */
	char **names;		/* [width] storage for the column names; may be NULL */
	struct column *columns; /* [width] */
	size_t width;
	size_t numbers, words;	 /* count of numeric columns, and of categorical and text columns */
	struct frame_rows *rows; /* NULL: the frame only describes columns */
	uint64_t *members;	 /* bit set of the stored rows that belong to the frame */
	size_t count;		 /* of members */
	double *mean, *deviation; /* [numbers] statistics of the training split */
	struct table_dialect dialect;
	bool borrows; /* `columns` and `rows` belong to the frame that this one was split from */
};

struct frame_source {
	const struct frame_params *params;
	bool regress; /* labels are numbers */
	bool shard;   /* one of several files, which may have no rows */
	struct table_conversion *conversion;
	/* The first training file, whose columns and decimal separator apply; may be the frame that
	 * is being read. Learns the unit of regression targets. */
	struct frame *train;
};

/*
 * Adds the rows of a file to a frame, which must be released even after failure. Missing numbers
 * are an error, are dropped with their rows, or are stored as NAN. Appends a line to `notes` for
 * each uncertain guess.
 */
int frame_read(struct frame *frame, const char *path, const struct frame_source *source,
	       struct buf *notes, struct error *err);
/* Prefixes `err` with a location. A line of SIZE_MAX is unknown, as in a sample of a file. */
int frame_blame(const char *path, size_t line, struct error *err);
size_t frame_label(const struct frame *frame); /* index of the label column */
void frame_release(struct frame *frame);

#endif

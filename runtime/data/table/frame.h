/* A parsed table: numeric, categorical and text columns, and one label column. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/data/schema/cells.h"
#include "runtime/data/schema/schema_table.h"
#include "runtime/data/table/row_store.h"
#include "runtime/data/table/syntax/table_params.h"

struct error;
struct label_list;

/*
 * A row has the numeric columns as its first fields. These fields follow them, with one field from
 * FIELD_CATEGORY on for each word column (0 for texts), and then the number of words.
 */
enum {
	FIELD_LABEL, /* regression target, or ID of the class label */
	FIELD_GROUP, /* NAN: missing */
	FIELD_CATEGORY
};

struct frame_rows {
	struct row_store store;
	/* [string_count] distinct strings of each field after the numbers; the last has the words
	 */
	struct vocabulary *strings;
	size_t string_count;
	enum cell_kind *kinds; /* [words] */
	struct row_place {
		const char *path;
		size_t line;
		bool last; /* the last row of its file */
	} * label_places;  /* first occurrence of each class label */
};

/* The columns of one or more files, and a set of their rows. Zeroed is valid and empty. */
struct frame {
	const char *path;	/* path of the first file */
	struct column *columns; /* [width] */
	size_t width;
	size_t numbers, words; /* count of numeric columns, and of categorical and text columns */
	struct frame_rows *rows;
	uint64_t *members; /* bit set of the stored rows that belong to the frame */
	size_t count;	   /* of members */
	struct table_dialect dialect;
	bool borrows; /* `columns` and `rows` belong to the frame that this one was split from */
};

struct frame_source {
	const struct table_params *params;
	bool regress; /* labels are numbers */
	bool shard;   /* one of several files, which may have no rows */
	struct table_conversion *conversion;
	/* The columns and the decimal separator that apply. An empty schema takes those of the
	 * file. Learns the unit of regression targets. */
	struct schema_table *schema;
	/* Called before an empty schema takes the columns of `frame`. May refuse them. */
	int (*check_columns)(void *arg, const struct frame *frame, struct error *err);
	void *arg;
};

/* Prefixes `err` with a location. A line of SIZE_MAX is unknown, as in a sample of a file. */
int frame_blame(const char *path, size_t line, struct error *err);
size_t frame_label(const struct frame *frame); /* index of the label column */
void frame_release(struct frame *frame);

/* Gives a frame with columns an empty store. */
int frame_rows_new(struct frame *frame, const struct frame_source *source, struct error *err);

/* Makes the stored rows from `first` on members of the frame. */
void frame_add_members(struct frame *frame, size_t first);
void frame_drop_row(struct frame *frame, size_t row); /* `row` indexes the store */
/* Moves the rows that are marked in held[frame->count] to `out`, which `frame` must outlive. */
void frame_split(struct frame *frame, const bool *held, struct frame *out);

/* Begins to read one field of each row of the frame, in order. */
struct row_cursor frame_cursor(const struct frame *frame, size_t field, struct error *err);

/* Calls schema_table_learn_number for each numeric column. Fails if one has only missing values. */
int frame_learn_scaling(const struct frame *train, struct schema_table *schema, bool imputes,
			struct error *err);
/* Sets `times` of the categories and words in frame->rows->strings to their counts in the frame. */
int frame_count_words(const struct frame *frame, struct error *err);
/* The same for class labels. Lists them in `list` (may be NULL), as label_rules.samples describes;
 * the caller frees list->texts, even after failure. */
int frame_count_labels(const struct frame *frame, struct label_list *list, struct error *err);

#endif

/* Table columns: selects them by name or position, and matches test columns to training columns. */
#include "runtime/data/table/column.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/utf8.h"
#include "runtime/data/table/column_names.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/table_join.h"

enum { LISTED = 5, SHOWN_BYTES = 80 };

struct column_text column_show(const char *name, size_t index)
{
	size_t length = name ? utf8_printable(name, strnlen(name, SHOWN_BYTES)) : 0;
	struct column_text out;

	if (length)
		snprintf(out.text, sizeof(out.text), "column '%.*s%s'", (int)length, name,
			 name[length] ? "..." : "");
	else
		snprintf(out.text, sizeof(out.text), "column %zu", index + 1);
	return out;
}

static struct column_names index_names(const struct frame *frame)
{
	struct column_names names = { 0 };

	for (size_t i = 0; i < frame->width; i++)
		column_names_add(&names, frame->columns[i].name);
	return names;
}

/* The assignment of roles to the columns of a frame. */
struct choice {
	struct frame *frame;
	struct column_names names;
	bool *listed; /* [frame->width] the recipe has named the column */
};

static int find_column(const struct choice *choice, const char *wanted, size_t *column,
		       struct error *err)
{
	return column_names_resolve(&choice->names, choice->frame->path, wanted, column, err);
}

/* Finds one column, or a range such as "4-9" unless that is a name. */
static int find_range(const struct choice *choice, const char *wanted, size_t *first, size_t *last,
		      struct error *err)
{
	const char *dash = strchr(wanted, '-');
	char *start;
	int status;

	if (!dash || strspn(wanted, "0123456789") != (size_t)(dash - wanted) || dash == wanted ||
	    !dash[1] || dash[1 + strspn(dash + 1, "0123456789")] ||
	    column_names_find(&choice->names, wanted) != SIZE_MAX) {
		status = find_column(choice, wanted, first, err);
		*last = *first;
		return status;
	}
	start = xstrndup(wanted, (size_t)(dash - wanted));
	status = find_column(choice, start, first, err);
	free(start);
	if (status < 0 || find_column(choice, dash + 1, last, err) < 0)
		return -1;
	if (*last < *first)
		return error_set(err,
				 "'%s': column range %s is reversed; write it from left to right",
				 choice->frame->path, wanted);
	return 0;
}

static int mark_column(struct choice *choice, size_t column, const char *name, enum cell_kind kind,
		       struct error *err)
{
	struct frame *frame = choice->frame;

	if (frame->columns[column].kind == CELL_LABEL)
		return error_set(err,
				 "'%s': column '%s' is the label, so it cannot also be listed as a "
				 "feature or omitted; check data.label",
				 frame->path, name);
	if (choice->listed[column])
		return error_set(err, "'%s': column '%s' is listed more than once", frame->path,
				 name);
	frame->columns[column].kind = kind;
	choice->listed[column] = true;
	return 0;
}

static int mark_columns(struct choice *choice, const struct opt_texts *names, enum cell_kind kind,
			struct error *err)
{
	size_t first, last;

	for (size_t i = 0; i < names->count; i++) {
		if (find_range(choice, names->values[i], &first, &last, err) < 0)
			return -1;
		for (size_t column = first; column <= last; column++)
			if (mark_column(choice, column, names->values[i], kind, err) < 0)
				return -1;
	}
	return 0;
}

int columns_mark_group(struct frame *frame, const char *name, struct error *err)
{
	struct column_names names = index_names(frame);
	size_t column;
	int status = column_names_resolve(&names, frame->path, name, &column, err);

	if (status == 0)
		frame->columns[column].groups = true;
	column_names_release(&names);
	return status;
}

/* In a join, the ID is read as the group, and as the label if that is on another host. */
static int choose_keys(struct choice *choice, const struct frame_params *params, struct error *err)
{
	struct column *columns = choice->frame->columns;
	size_t column;

	if (params->join && strcmp(params->label, params->id) == 0)
		return columns_mark_group(choice->frame, params->id, err);
	if (params->group) {
		if (find_column(choice, params->group, &column, err) < 0 ||
		    mark_column(choice, column, params->group, CELL_OMITTED, err) < 0)
			return -1;
		columns[column].groups = true;
	}
	if (!params->id)
		return 0;
	if (find_column(choice, params->id, &column, err) < 0)
		return -1;
	if (columns[column].kind == CELL_OMITTED)
		return 0;
	return mark_column(choice, column, params->id, CELL_OMITTED, err);
}

static int choose_kinds(struct choice *choice, const struct frame_params *params, struct error *err)
{
	struct column *columns = choice->frame->columns;
	size_t label = choice->frame->width - 1;

	while (label > 0 && columns[label].kind == CELL_OMITTED)
		label--;
	if (params->label && find_column(choice, params->label, &label, err) < 0)
		return -1;
	columns[label].kind = CELL_LABEL;
	if (mark_columns(choice, &params->categorical, CELL_CATEGORY, err) < 0 ||
	    mark_columns(choice, &params->text, CELL_TEXT, err) < 0 ||
	    mark_columns(choice, &params->omit, CELL_OMITTED, err) < 0)
		return -1;
	return choose_keys(choice, params, err);
}

int columns_choose(struct frame *frame, const struct frame_params *params, struct error *err)
{
	struct choice choice = { frame, index_names(frame), xcalloc(frame->width, sizeof(bool)) };
	int status = choose_kinds(&choice, params, err);

	column_names_release(&choice.names);
	free(choice.listed);
	for (size_t i = 0; i < frame->width; i++) {
		struct column *column = &frame->columns[i];

		if (column->kind == CELL_NUMBER)
			column->slot = frame->numbers++;
		else if (column->kind == CELL_CATEGORY || column->kind == CELL_TEXT)
			column->slot = frame->words++;
	}
	if (status < 0 || frame->numbers + frame->words > 0)
		return status;
	if (params->join)
		return table_join_check_empty(params->join, frame->path, err);
	return error_set(err, "'%s' has no features: every column except the label is omitted",
			 frame->path);
}

static void take_column(struct column *column, const struct column *from)
{
	column->kind = from->kind;
	column->groups = from->groups;
	column->slot = from->slot;
	column->unit = from->unit;
	column->unit.fixed = true;
}

/* Omits test columns that the training split does not have. */
static void omit_unknown(struct frame *frame, const struct frame *train,
			 const struct column_names *found, struct buf *notes)
{
	struct buf names = { 0 };
	size_t count = 0;

	for (size_t i = 0; i < frame->width; i++) {
		if (found->columns[i].claimed || frame->columns[i].kind == CELL_OMITTED)
			continue;
		frame->columns[i].kind = CELL_OMITTED;
		if (count++ < LISTED)
			buf_addf(&names, "%s'%s'", count > 1 ? ", " : "", frame->columns[i].name);
	}
	if (count)
		buf_addf(notes, "'%s': ignoring columns that are not in '%s': %s%s\n", frame->path,
			 train->path, buf_text(&names), count > LISTED ? ", ..." : "");
	buf_release(&names);
}

static int match_names(struct frame *frame, const struct frame *train, struct column_names *names,
		       struct buf *notes, struct error *err)
{
	for (size_t i = 0; i < train->width; i++) {
		const struct column *column = &train->columns[i];
		size_t found = column_names_claim(names, column->name);

		if (found != SIZE_MAX) {
			take_column(&frame->columns[found], column);
		} else if (column->kind != CELL_OMITTED) {
			if (column_names_find(names, column->name) != SIZE_MAX)
				return error_set(err, "'%s' has fewer columns named '%s' than '%s'",
						 frame->path, column->name, train->path);
			return error_set(err, "'%s' has no column '%s', but '%s' does", frame->path,
					 column->name, train->path);
		}
	}
	omit_unknown(frame, train, names, notes);
	return 0;
}

/* Matches by position: all columns, or those that are not omitted. */
static int match_positions(struct frame *frame, const struct frame *train, struct error *err)
{
	size_t kept = 0;

	for (size_t i = 0; i < train->width; i++)
		kept += train->columns[i].kind != CELL_OMITTED;
	if (frame->width != train->width && frame->width != kept)
		return error_set(err, "'%s' has %zu columns, but '%s' has %zu", frame->path,
				 frame->width, train->path, train->width);
	for (size_t i = 0, to = 0; i < train->width; i++)
		if (frame->width == train->width || train->columns[i].kind != CELL_OMITTED)
			take_column(&frame->columns[to++], &train->columns[i]);
	return 0;
}

int columns_match(struct frame *frame, const struct frame *train, bool by_position,
		  struct buf *notes, struct error *err)
{
	bool named = frame->columns[0].name != NULL, train_named = train->columns[0].name != NULL;
	struct column_names names = index_names(frame);
	int status = named && train_named && !by_position
			     ? match_names(frame, train, &names, notes, err)
			     : match_positions(frame, train, err);

	if (named != train_named && !by_position)
		buf_addf(notes,
			 "'%s' has %s header but '%s' %s, so columns are matched by position\n",
			 frame->path, named ? "a" : "no", train->path, named ? "does not" : "does");
	frame->numbers = train->numbers;
	frame->words = train->words;
	column_names_release(&names);
	return status;
}

/* Columns of a table, by name or place: their kinds, and matching of test columns to training
 * columns. */
#include "runtime/data/table/column.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/base/units.h"
#include "lib/base/utf8.h"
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

static int refuse_name(const struct frame *frame, const char *wanted, struct error *err)
{
	const char **names = xcalloc(frame->width, sizeof(*names));
	const char *near = NULL;

	for (size_t i = 0; i < frame->width; i++)
		names[i] = frame->columns[i].name;
	if (names[0])
		near = suggest(wanted, names, frame->width);
	if (near)
		error_set(err, "'%s' has no column '%s'; did you mean '%s'?", frame->path, wanted,
			  near);
	else
		error_set(err, "'%s' has no column '%s' (%zu columns%s)", frame->path, wanted,
			  frame->width, names[0] ? "" : ", no header found");
	free(names);
	return -1;
}

/* The column of that name, exactly or else in another spelling, that is not in `used`; SIZE_MAX:
 * none. */
static size_t find_name(const struct frame *frame, const char *name, const bool *used)
{
	size_t folded = SIZE_MAX;

	for (size_t i = 0; frame->columns[0].name && i < frame->width; i++) {
		if (used && used[i])
			continue;
		if (strcmp(frame->columns[i].name, name) == 0)
			return i;
		if (folded == SIZE_MAX && suggest_same(frame->columns[i].name, name))
			folded = i;
	}
	return folded;
}

/* A column by its name or its number from 1. */
static int find_column(const struct frame *frame, const char *wanted, size_t *column,
		       struct error *err)
{
	uint64_t number;

	*column = find_name(frame, wanted, NULL);
	if (*column != SIZE_MAX)
		return 0;
	if (units_count(&number, wanted, err) < 0 || number < 1 || number > frame->width)
		return refuse_name(frame, wanted, err);
	*column = (size_t)number - 1;
	return 0;
}

/* "4-9": the columns 4 to 9, unless that is a name; or one column. */
static int find_range(const struct frame *frame, const char *wanted, size_t *first, size_t *last,
		      struct error *err)
{
	const char *dash = strchr(wanted, '-');
	char *start;
	int status;

	if (!dash || strspn(wanted, "0123456789") != (size_t)(dash - wanted) || dash == wanted ||
	    !dash[1] || dash[1 + strspn(dash + 1, "0123456789")] ||
	    find_name(frame, wanted, NULL) != SIZE_MAX) {
		status = find_column(frame, wanted, first, err);
		*last = *first;
		return status;
	}
	start = xstrndup(wanted, (size_t)(dash - wanted));
	status = find_column(frame, start, first, err) < 0
			 ? -1
			 : find_column(frame, dash + 1, last, err);
	free(start);
	return status == 0 && *last < *first
		       ? error_set(err,
				   "'%s': column range %s is reversed; write it from left to right",
				   frame->path, wanted)
		       : status;
}

static int mark_column(struct frame *frame, size_t column, const char *name, enum cell_kind kind,
		       bool *chosen, struct error *err)
{
	if (frame->columns[column].kind == CELL_LABEL)
		return error_set(err,
				 "'%s': column '%s' is the label, so it cannot also be listed as a "
				 "feature or omitted; check data.label",
				 frame->path, name);
	if (chosen[column])
		return error_set(err, "'%s': column '%s' is listed more than once", frame->path,
				 name);
	frame->columns[column].kind = kind;
	chosen[column] = true;
	return 0;
}

/* `chosen`: columns already named by the recipe. */
static int mark_columns(struct frame *frame, const struct opt_texts *names, enum cell_kind kind,
			bool *chosen, struct error *err)
{
	size_t first, last;

	for (size_t i = 0; i < names->count; i++) {
		if (find_range(frame, names->values[i], &first, &last, err) < 0)
			return -1;
		for (size_t column = first; column <= last; column++)
			if (mark_column(frame, column, names->values[i], kind, chosen, err) < 0)
				return -1;
	}
	return 0;
}

int columns_mark_group(struct frame *frame, const char *name, struct error *err)
{
	size_t column;

	if (find_column(frame, name, &column, err) < 0)
		return -1;
	frame->columns[column].groups = true;
	return 0;
}

static int choose_group(struct frame *frame, const char *name, bool *chosen, struct error *err)
{
	size_t column;

	if (find_column(frame, name, &column, err) < 0 ||
	    mark_column(frame, column, name, CELL_OMITTED, chosen, err) < 0)
		return -1;
	frame->columns[column].groups = true;
	return 0;
}

/* In a join, the ID is read as the group, and as the label if that is on another host. */
static int choose_keys(struct frame *frame, const struct frame_params *params, bool *chosen,
		       struct error *err)
{
	size_t column;

	if (params->join && strcmp(params->label, params->id) == 0)
		return columns_mark_group(frame, params->id, err);
	if (params->group && choose_group(frame, params->group, chosen, err) < 0)
		return -1;
	if (!params->id)
		return 0;
	if (find_column(frame, params->id, &column, err) < 0)
		return -1;
	if (frame->columns[column].kind == CELL_OMITTED)
		return 0;
	return mark_column(frame, column, params->id, CELL_OMITTED, chosen, err);
}

int columns_choose(struct frame *frame, const struct frame_params *params, struct error *err)
{
	bool *chosen = xcalloc(frame->width, sizeof(*chosen));
	size_t label = frame->width - 1;
	int status = 0;

	while (label > 0 && frame->columns[label].kind == CELL_OMITTED)
		label--;
	if (params->label)
		status = find_column(frame, params->label, &label, err);
	if (status == 0)
		frame->columns[label].kind = CELL_LABEL;
	if (status < 0 ||
	    mark_columns(frame, &params->categorical, CELL_CATEGORY, chosen, err) < 0 ||
	    mark_columns(frame, &params->text, CELL_TEXT, chosen, err) < 0 ||
	    mark_columns(frame, &params->omit, CELL_OMITTED, chosen, err) < 0 ||
	    choose_keys(frame, params, chosen, err) < 0)
		status = -1;
	for (size_t i = 0; i < frame->width; i++) {
		struct column *column = &frame->columns[i];

		if (column->kind == CELL_NUMBER)
			column->slot = frame->numbers++;
		else if (column->kind == CELL_CATEGORY || column->kind == CELL_TEXT)
			column->slot = frame->words++;
	}
	free(chosen);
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

/* Omits test columns that the training part does not have. */
static void omit_unknown(struct frame *frame, const struct frame *train, const bool *used,
			 struct buf *notes)
{
	struct buf names = { 0 };
	size_t count = 0;

	for (size_t i = 0; i < frame->width; i++) {
		if (used[i] || frame->columns[i].kind == CELL_OMITTED)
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

static int match_names(struct frame *frame, const struct frame *train, bool *used,
		       struct buf *notes, struct error *err)
{
	for (size_t i = 0; i < train->width; i++) {
		const struct column *column = &train->columns[i];
		size_t found = find_name(frame, column->name, used);

		if (found != SIZE_MAX) {
			take_column(&frame->columns[found], column);
			used[found] = true;
		} else if (column->kind != CELL_OMITTED) {
			if (find_name(frame, column->name, NULL) != SIZE_MAX)
				return error_set(err, "'%s' has fewer columns named '%s' than '%s'",
						 frame->path, column->name, train->path);
			return error_set(err, "'%s' has no column '%s', but '%s' does", frame->path,
					 column->name, train->path);
		}
	}
	omit_unknown(frame, train, used, notes);
	return 0;
}

/* Matches by place: all columns, or those that are not omitted. */
static int match_places(struct frame *frame, const struct frame *train, struct error *err)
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
	bool *used = xcalloc(frame->width, sizeof(*used));
	int status = named && train_named && !by_position
			     ? match_names(frame, train, used, notes, err)
			     : match_places(frame, train, err);

	if (named != train_named && !by_position)
		buf_addf(notes,
			 "'%s' has %s header but '%s' %s, so columns are matched by position\n",
			 frame->path, named ? "a" : "no", train->path, named ? "does not" : "does");
	frame->numbers = train->numbers;
	frame->words = train->words;
	free(used);
	return status;
}

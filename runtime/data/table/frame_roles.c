/* Gives the columns of the first training file the roles that the recipe names. */
#include "runtime/data/table/frame_roles.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/data/table/frame.h"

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

static int mark_column(struct choice *choice, size_t column, const char *name, enum cell_kind kind,
		       struct error *err)
{
	struct frame *frame = choice->frame;

	if (frame->columns[column].kind == CELL_LABEL)
		return error_file(err, frame->path,
				  ": column '%s' is the label, so it cannot also be listed as a "
				  "feature or omitted; check data.label",
				  name);
	if (choice->listed[column])
		return error_file(err, frame->path,
				  ": column '%s' is listed more than once; keep it in only one "
				  "key, such as data.categorical or data.omit",
				  name);
	frame->columns[column].kind = kind;
	choice->listed[column] = true;
	return 0;
}

static int mark_columns(struct choice *choice, const struct opt_texts *names, enum cell_kind kind,
			struct error *err)
{
	size_t range[2];

	for (size_t i = 0; i < names->count; i++) {
		if (column_names_range(&choice->names, choice->frame->path, names->values[i], range,
				       err) < 0)
			return -1;
		for (size_t column = range[0]; column <= range[1]; column++)
			if (mark_column(choice, column, names->values[i], kind, err) < 0)
				return -1;
	}
	return 0;
}

static int choose_keys(struct choice *choice, const struct table_params *params, struct error *err)
{
	struct column *columns = choice->frame->columns;
	size_t column;

	if (params->unlabelled)
		return columns_mark_group(columns, choice->frame->width, choice->frame->path,
					  params->group, err);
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

static int choose_kinds(struct choice *choice, const struct table_params *params, struct error *err)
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

int frame_choose_roles(struct frame *frame, const struct table_params *params, struct error *err)
{
	struct choice choice = { frame, columns_index(frame->columns, frame->width),
				 xcalloc(frame->width, sizeof(bool)) };
	int status = choose_kinds(&choice, params, err);

	column_names_release(&choice.names);
	free(choice.listed);
	columns_assign_slots(frame->columns, frame->width, &frame->numbers, &frame->words);
	return status;
}

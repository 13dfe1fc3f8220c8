/* Reads the rows of a file into a frame. */
#include "runtime/data/table/frame_read.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/schema/schema_match.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/frame_parse.h"
#include "runtime/data/table/frame_tally.h"
#include "runtime/data/table/syntax/dialect.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "runtime/data/table/syntax/typed_table.h"

/* The assignment of roles to the columns of a frame. */
struct choice {
	struct frame *frame;
	struct column_names *names;
	bool *listed; /* [frame->width] the recipe has named the column */
};

static int find_column(const struct choice *choice, const char *wanted, size_t *column,
		       struct error *err)
{
	return column_names_resolve(choice->names, choice->frame->path, wanted, column, err);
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
		if (column_names_range(choice->names, choice->frame->path, names->values[i], range,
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

/* Finds the label, applies the recipe's options, and assigns slots. Columns that are already
 * omitted stay omitted unless the recipe names them. */
static int choose_roles(struct frame *frame, const struct table_params *params, struct error *err)
{
	struct column *columns = frame->columns;
	SCOPED(column_names_release)
	struct column_names names = columns_index(columns, frame->width);
	SCOPED_FREE bool *listed = xcalloc(frame->width, sizeof(*listed));
	struct choice choice = { frame, &names, listed };
	size_t label = frame->width - 1;

	while (label > 0 && columns[label].kind == CELL_OMITTED)
		label--;
	if (params->label && find_column(&choice, params->label, &label, err) < 0)
		return -1;
	columns[label].kind = CELL_LABEL;
	if (mark_columns(&choice, &params->categorical, CELL_CATEGORY, err) < 0 ||
	    mark_columns(&choice, &params->text, CELL_TEXT, err) < 0 ||
	    mark_columns(&choice, &params->omit, CELL_OMITTED, err) < 0 ||
	    choose_keys(&choice, params, err) < 0)
		return -1;
	columns_assign_slots(columns, frame->width, &frame->numbers, &frame->words);
	return 0;
}

/* Omits columns without a name that are empty, as at the end of lines, or an index. */
static void omit_nameless(struct frame *file, const struct table_layout *layout, bool is_first,
			  struct buf *notes)
{
	for (size_t i = 0; i < file->width; i++)
		if ((!layout->names || table_layout_is_nameless(layout, i)) &&
		    table_layout_is_empty(layout, i))
			file->columns[i].kind = CELL_OMITTED;
	if (!table_layout_is_nameless(layout, 0) || file->columns[0].kind == CELL_OMITTED)
		return;
	file->columns[0].kind = CELL_OMITTED;
	if (is_first)
		buf_addf(notes,
			 "'%s': ignoring unnamed column 1, which looks like a pandas or R index; "
			 "to use it "
			 "as a feature, give it a name\n",
			 file->path);
}

static int assign_roles(struct frame *file, const struct frame_source *source, struct buf *notes,
			struct error *err)
{
	const struct schema_table *schema = source->schema;
	struct schema_match match = { schema, file->path, file->columns, file->width };

	if (!schema->columns) {
		if (choose_roles(file, source->params, err) < 0)
			return -1;
		return source->check_columns(source->arg, file, err);
	}
	file->numbers = schema->numbers;
	file->words = schema->words;
	return schema_match_samples(&match, source->params->version == 1, notes, err);
}

static int find_columns(struct frame *file, const struct table_layout *layout,
			const struct frame_source *source, struct buf *notes, struct error *err)
{
	const struct schema_table *schema = source->schema;

	if (layout->width == 1 && !layout->syntax)
		return error_file(err, file->path,
				  "has only one column when split at each %s; check data.delimiter",
				  dialect_name(layout->delimiter));
	file->width = layout->width;
	file->columns = columns_new(layout->names, layout->width);
	if (source->params->version > 1)
		omit_nameless(file, layout, !schema->columns && !source->shard, notes);
	if (assign_roles(file, source, notes, err) < 0)
		return -1;
	file->dialect = table_layout_dialect(
		layout, file->columns, schema->columns || source->shard ? &schema->dialect : NULL,
		notes);
	return 0;
}

/* The last record of a spreadsheet may be a row of totals. */
static bool is_total(const struct frame_tally *tally, size_t numbers)
{
	size_t same = 0;

	for (size_t k = 0; k < numbers; k++) {
		double sum = tally->sums[k];

		if (isnan(tally->last[k]))
			continue;
		if (sum == 0 || fabs(tally->last[k] - sum) > 1e-3 * fabs(sum))
			return false;
		same++;
	}
	return same > 0;
}

static void drop_total(struct frame *frame, struct frame *file, struct frame_tally *tally,
		       struct buf *notes)
{
	if (tally->records < 10 || !is_total(tally, file->numbers))
		return;
	buf_addf(notes, "'%s': ignoring line %zu, which looks like a row of totals\n", file->path,
		 tally->last_line);
	for (size_t i = 0; i < file->width; i++)
		tally->columns[i].missing -= file->columns[i].kind == CELL_NUMBER &&
					     isnan(tally->last[file->columns[i].slot]);
	if (tally->invalid.line == tally->last_line)
		tally->invalid.line = 0;
	if (tally->ambiguous.line == tally->last_line)
		tally->ambiguous.line = 0;
	tally->records--;
	if (tally->last_dropped)
		tally->dropped--;
	else
		frame_drop_row(frame, frame->rows->store.count - 1);
}

/* Marks a class that first occurs in the last row of a file. */
static void mark_last_label(struct frame_rows *rows, const char *path, size_t line)
{
	size_t count = rows->strings[FIELD_LABEL].count;
	struct row_place *place = count ? &rows->label_places[count - 1] : NULL;

	if (place && place->path == path && place->line == line && line != SIZE_MAX)
		place->last = true;
}

/* `file` is `frame` itself, or has the columns of a later file. */
static int read_rows(struct frame *frame, struct frame *file, struct table_reader *reader,
		     const struct frame_source *source, struct buf *notes, struct error *err)
{
	size_t first = frame->rows->store.count;
	SCOPED(frame_tally_release) struct frame_tally tally = { 0 };
	int status;

	frame_tally_reset(&tally, file);
	file->rows = frame->rows;
	status = frame_parse(file, reader, source, &tally, err);
	if (file != frame)
		file->rows = NULL;
	if (status != 0)
		return status;
	if (tally.records == 0)
		return error_file(err, file->path, "has a header but no data rows");
	if (frame_tally_check_points(&tally, file, err) < 0)
		return -1;
	table_reader_notes(reader, notes);
	frame_add_members(frame, first);
	mark_last_label(frame->rows, file->path, tally.last_line);
	if (!source->conversion->sample_bytes && source->params->version >= 4)
		frame_tally_note_sentinels(&tally, file, source->regress, notes);
	if (source->params->version > 1 && tally.last_line != SIZE_MAX)
		drop_total(frame, file, &tally, notes);
	if (frame_tally_check_missing(&tally, file, source->params, notes, err) < 0)
		return -1;
	return frame_tally_check_targets(&tally, file, err);
}

/* Strings such as "1.1" and "1.10" become the same number. */
static void note_declared_types(const struct frame *file, const struct table_layout *layout,
				struct buf *notes)
{
	for (size_t i = 0; i < file->width; i++) {
		const struct column *column = &file->columns[i];
		bool category = typed_table_is_category(layout, i);

		if (column->kind == CELL_NUMBER && !column->unit.text[0] &&
		    (category || typed_table_is_string(layout, i)))
			buf_addf(notes,
				 "'%s': %s is stored as %s, but is read as numbers; to keep its "
				 "values distinct, add it to data.categorical\n",
				 file->path, column_show(column->name, i).text,
				 category ? "categories" : "strings");
	}
}

/* The numbers of the first file settle the units and the decimal separator. */
static void update_schema(struct schema_table *schema, const struct frame *file)
{
	if (!schema->columns) {
		schema_table_init(schema, file->path, file->columns, file->width);
		schema->dialect = file->dialect;
	}
	schema->label->unit = file->columns[frame_label(file)].unit;
}

int frame_read(struct frame *frame, const char *path, const struct frame_source *source,
	       struct buf *notes, struct error *err)
{
	const struct table_conversion *conversion = source->conversion;
	struct frame next = { .path = path }, *file = &next;
	struct table_params params = *source->params;
	struct table_reader *reader;
	int status;

	params.train = source->schema->columns ? source->schema : NULL;
	if ((conversion->sample_bytes
		     ? table_reader_open_sample(&reader, path, &params, conversion->sample_bytes,
						notes, err)
		     : table_reader_open(&reader, path, &params, NULL, notes, err)) < 0)
		return -1;
	if (source->shard && table_reader_is_empty(reader)) {
		buf_addf(notes, "'%s' has a header but no data rows; skipping it\n", path);
		table_reader_close(reader);
		return 0;
	}
	status = find_columns(&next, table_reader_layout(reader), source, notes, err);
	if (status == 0 && !frame->columns) {
		*frame = next;
		next = (struct frame){ 0 };
		file = frame;
		status = frame_rows_new(frame, source, err);
	}
	if (status == 0)
		status = read_rows(frame, file, reader, source, notes, err);
	if (status == 0)
		update_schema(source->schema, file);
	if (status == 0 && !params.train)
		note_declared_types(file, table_reader_layout(reader), notes);
	frame_release(&next);
	table_reader_close(reader);
	return status;
}

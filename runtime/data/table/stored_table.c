/* The columns, statistics and vocabularies of a table, rebuilt from a trained model's schema. */
#include "runtime/data/table/stored_table.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "runtime/data/table/column.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/schema_table.h"

/* The schema has a number in place of an empty name, and only numbers if the file had no header. */
static void stored_name_columns(struct frame *frame, const struct json *names)
{
	bool named = false;

	frame->width = json_size(names);
	frame->columns = xcalloc(frame->width, sizeof(*frame->columns));
	for (size_t i = 0; i < frame->width; i++)
		named = named || json_text(json_at(names, i));
	for (size_t i = 0; i < frame->width; i++) {
		const char *name = json_text(json_at(names, i));

		frame->columns[i].name = name || !named ? name : "";
		frame->columns[i].kind = CELL_OMITTED;
	}
}

static int stored_place_columns(struct frame *frame, const struct schema_table *table,
				struct error *err)
{
	for (size_t i = 0; i < table->count; i++) {
		const struct schema_column *column = &table->columns[i];
		size_t place = column->place;

		if (place >= frame->width || frame->columns[place].kind != CELL_OMITTED)
			return error_set(err, "the model file is corrupt: its description of the "
					      "input data is invalid");
		frame->columns[place].kind = column->kind;
		frame->columns[place].slot = column->slot;
		frame->columns[place].unit = column->unit;
	}
	frame->numbers = table->numbers;
	frame->words = table->code.words;
	return 0;
}

static void stored_take_statistics(struct frame *frame, struct schema_table *table, bool scaled)
{
	frame->mean = xcalloc(table->numbers, sizeof(*frame->mean));
	for (size_t k = 0; k < table->numbers; k++)
		frame->mean[k] = isnan(table->missing[k]) ? table->shift[k] : table->missing[k];
	if (scaled) {
		frame->deviation = table->scale;
		table->scale = NULL;
	}
}

int stored_table_read(struct frame *frame, struct cells_code *code, const struct json *schema,
		      const struct frame_params *params, struct error *err)
{
	const struct json *first = json_at(json_get(schema, "inputs"), 0);
	bool scaled = json_get(first, "scale");
	struct schema_table table;
	int status = schema_table_read(&table, schema, params, err);

	frame->path = "model.safetensors";
	frame->dialect = table.dialect;
	stored_name_columns(frame, json_get(schema, "columns"));
	if (status == 0)
		status = stored_place_columns(frame, &table, err);
	if (status == 0 && params->group)
		status = columns_mark_group(frame, params->group, err);
	if (status == 0 && params->missing == MISSING_MEAN && table.numbers && !scaled &&
	    isnan(table.missing[0]))
		status = error_set(err, "data.missing: cannot impute missing values because the "
					"model file has no column means; set it to 'drop'");
	if (status == 0 && table.na_values.count && !params->na_values.count)
		status = error_set(err,
				   "data.na_values is not set, but the model was trained with "
				   "'%s' as a missing value; set it as in training",
				   table.na_values.values[0]);
	if (status == 0) {
		stored_take_statistics(frame, &table, scaled);
		*code = table.code;
		table.code = (struct cells_code){ 0 };
	}
	schema_table_release(&table);
	return status;
}

int stored_table_check(const struct frame *stored, const struct frame *file, struct error *err)
{
	for (size_t i = 0; i < stored->width && i < file->width; i++) {
		const char *was = stored->columns[i].name, *is = file->columns[i].name;

		if (was && is && stored->columns[i].kind != CELL_OMITTED && strcmp(was, is) != 0)
			return error_set(err,
					 "'%s': column %zu is '%s', but the model expects '%s'",
					 file->path, i + 1, is, was);
	}
	return 0;
}

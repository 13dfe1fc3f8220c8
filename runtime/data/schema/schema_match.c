/* Matches the columns of a file to those of a schema. */
#include "runtime/data/schema/schema_match.h"

#include <stdint.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "runtime/data/schema/schema_table.h"

enum { LISTED = 5 };

static void take_column(struct column *column, const struct column *from)
{
	column->kind = from->kind;
	column->groups = from->groups;
	column->slot = from->slot;
	column->unit = from->unit;
	column->unit.fixed = true;
}

/* Omits the columns that the schema does not have. */
static void omit_unknown(const struct schema_match *match, const struct column_names *found,
			 struct buf *notes)
{
	SCOPED_BUF struct buf names = { 0 };
	size_t count = 0;

	for (size_t i = 0; i < match->width; i++) {
		if (found->columns[i].claimed || match->columns[i].kind == CELL_OMITTED)
			continue;
		match->columns[i].kind = CELL_OMITTED;
		if (count++ < LISTED)
			buf_addf(&names, "%s'%s'", count > 1 ? ", " : "", match->columns[i].name);
	}
	if (count)
		buf_addf(notes, "'%s': ignoring columns that are not in '%s': %s%s\n", match->path,
			 match->schema->path, buf_text(&names), count > LISTED ? ", ..." : "");
}

static int samples_by_name(const struct schema_match *match, struct column_names *names,
			   struct buf *notes, struct error *err)
{
	const struct schema_table *schema = match->schema;

	for (size_t i = 0; i < schema->width; i++) {
		const struct column *column = &schema->columns[i];
		size_t found = column_names_claim(names, column->name);

		if (found != SIZE_MAX) {
			take_column(&match->columns[found], column);
		} else if (column->kind != CELL_OMITTED) {
			if (column_names_find(names, column->name) != SIZE_MAX)
				return error_file(err, match->path,
						  "has fewer columns named '%s' than '%s'",
						  column->name, schema->path);
			column_names_refuse(match->path, column->name, err);
			if (!schema->of_model) /* the name may be a cell of another file */
				err->kind = ERROR_OWN;
			return error_append(err, ", but '%s' does", schema->path);
		}
	}
	omit_unknown(match, names, notes);
	return 0;
}

/* The file has all columns, or those that are not omitted. */
static int samples_by_position(const struct schema_match *match, struct error *err)
{
	const struct schema_table *schema = match->schema;
	size_t kept = 0;

	for (size_t i = 0; i < schema->width; i++)
		kept += schema->columns[i].kind != CELL_OMITTED;
	if (match->width != schema->width && match->width != kept)
		return error_file(err, match->path, "has %zu columns, but '%s' has %zu",
				  match->width, schema->path, schema->width);
	for (size_t i = 0, to = 0; i < schema->width; i++)
		if (match->width == schema->width || schema->columns[i].kind != CELL_OMITTED)
			take_column(&match->columns[to++], &schema->columns[i]);
	return 0;
}

int schema_match_samples(const struct schema_match *match, bool by_position, struct buf *notes,
			 struct error *err)
{
	const struct schema_table *schema = match->schema;
	bool named = match->columns[0].name != NULL, schema_named = schema->columns[0].name != NULL;
	struct column_names names = columns_index(match->columns, match->width);
	int status = named && schema_named && !by_position
			     ? samples_by_name(match, &names, notes, err)
			     : samples_by_position(match, err);

	if (named != schema_named && !by_position)
		buf_addf(notes,
			 "'%s' has %s header but '%s' %s, so columns are matched by position\n",
			 match->path, named ? "a" : "no", schema->path,
			 named ? "does not" : "does");
	column_names_release(&names);
	return status;
}

int schema_match_check_order(const struct schema_match *match, struct error *err)
{
	const struct schema_table *schema = match->schema;

	for (size_t i = 0; i < schema->width && i < match->width; i++) {
		const char *was = schema->columns[i].name, *is = match->columns[i].name;

		if (was && is && schema->columns[i].kind != CELL_OMITTED && strcmp(was, is) != 0)
			return error_file(err, match->path,
					  ": column %zu is '%s', but the model expects '%s'", i + 1,
					  is, was);
	}
	return 0;
}

static int refuse_absent(const struct column_names *names, const char *name, const char *path,
			 struct error *err)
{
	const char *near = column_names_suggest(names, name);

	if (column_names_find(names, name) != SIZE_MAX)
		return error_file(err, path, "has fewer columns named '%s' than the training data",
				  name);
	column_names_refuse(path, name, err);
	if (near)
		return error_append(err, ", which the model needs; did you mean '%s'?", near);
	return error_append(
		err, ", which the model needs%s",
		names->count > 1 ? "" : "; if the file has no header, use --set data.header=no");
}

static int inputs_by_name(const struct schema_match *match, bool *labelled, struct error *err)
{
	const struct schema_table *schema = match->schema;
	struct column_names names = columns_index(match->columns, match->width);
	int status = 0;

	for (size_t i = 0; status == 0 && i < schema->feature_count; i++) {
		const struct column *feature = schema->features[i];
		size_t found = column_names_claim(&names, feature->name);

		if (found == SIZE_MAX)
			status = refuse_absent(&names, feature->name, match->path, err);
		else
			take_column(&match->columns[found], feature);
	}
	*labelled = column_names_claim(&names, schema->label->name) != SIZE_MAX;
	column_names_release(&names);
	return status;
}

/* The file has all columns of the training file, or only the features, in their original order. */
static int inputs_by_position(const struct schema_match *match, bool *labelled, struct error *err)
{
	const struct schema_table *schema = match->schema;
	bool whole = match->width == schema->width;

	if (schema->unplaced)
		return error_file(
			err, match->path,
			"has no header; the model needs column names to find its features");
	if (!whole && match->width != schema->feature_count)
		return error_set(
			err,
			"cannot match the columns of '%s' to the model: the file has %zu columns "
			"and the training data had %zu; add a header line with the column names",
			match->path, match->width, schema->width);
	for (size_t i = 0, next = 0; i < schema->width; i++) {
		const struct column *column = &schema->columns[i];

		if (column->kind != CELL_OMITTED && column->kind != CELL_LABEL)
			take_column(&match->columns[whole ? i : next++], column);
	}
	*labelled = whole;
	return 0;
}

int schema_match_inputs(const struct schema_match *match, bool *labelled, struct error *err)
{
	const struct schema_table *schema = match->schema;
	bool named = match->columns[0].name && column_has_name(schema->label);

	for (size_t i = 0; i < schema->feature_count; i++)
		named = named && column_has_name(schema->features[i]);
	for (size_t i = 0; i < match->width; i++)
		match->columns[i].kind = CELL_OMITTED;
	return named ? inputs_by_name(match, labelled, err)
		     : inputs_by_position(match, labelled, err);
}

bool schema_match_header(const struct schema_table *schema, char *const *header, size_t count)
{
	SCOPED(column_names_release) struct column_names names = { 0 };
	bool fits = true;

	for (size_t i = 0; i < count; i++)
		column_names_add(&names, header[i]);
	for (size_t i = 0; fits && i < schema->feature_count; i++)
		fits = column_has_name(schema->features[i]) &&
		       column_names_find(&names, schema->features[i]->name) != SIZE_MAX;
	return fits;
}

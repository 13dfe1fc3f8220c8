/* The layout of a table: record syntax, delimiter, column names and first data rows. */
#include "runtime/data/table/syntax/table_layout.h"

#include <string.h>

#include "lib/base/memory.h"
#include "runtime/data/table/syntax/dialect.h"
#include "runtime/data/table/syntax/table_params.h"

void table_layout_release(struct table_layout *layout)
{
	if (layout->syntax)
		layout->syntax->release(layout->state);
	if (layout->names)
		texts_free(layout->names, layout->width);
	records_free(layout->above, layout->above_count);
	buf_release(&layout->text);
	records_free(layout->first, layout->first_count);
	*layout = (struct table_layout){ 0 };
}

bool table_layout_is_empty(const struct table_layout *layout, size_t column)
{
	return records_lack_column(layout->first, layout->first_count, column);
}

bool table_layout_is_nameless(const struct table_layout *layout, size_t column)
{
	const char *name = layout->names ? layout->names[column] : NULL;

	return name && (!name[0] || strncmp(name, "Unnamed: ", 9) == 0);
}

char table_layout_given_delimiter(const struct table_params *params)
{
	return params->delimiter ? dialect_delimiters[params->delimiter - 1] : '\0';
}

/* True if the file has another delimiter than the training data, whose decimal separator is known.
 * If their delimiter is unknown, it is that of the recipe, or else the usual one. */
static bool is_foreign(const struct table_layout *layout, struct table_dialect trained)
{
	char delimiter = trained.delimiter ? trained.delimiter
					   : table_layout_given_delimiter(layout->params);

	if (!delimiter)
		delimiter = trained.decimal == DECIMAL_COMMA ? ';' : ',';
	return layout->params->version >= 4 && trained.decimal != DECIMAL_AUTO &&
	       layout->width > 1 && layout->delimiter != delimiter;
}

/* Separators in the numbers of the first rows. */
struct separators {
	bool shown[3];	   /* indexed by enum decimal: a number is unambiguous */
	bool comma, point; /* a number has this character */
};

static struct separators find_separators(const struct table_layout *layout,
					 const struct column *columns)
{
	struct separators found = { 0 };

	for (size_t i = 0; i < layout->first_count; i++)
		for (size_t c = 0; c < layout->width; c++) {
			const char *cell = layout->first[i].fields[c];

			if (columns[c].kind > CELL_LABEL ||
			    (layout->params->unlabelled && columns[c].kind == CELL_LABEL))
				continue;
			found.shown[numeral_decimal(cell)] = true;
			if (!strpbrk(cell, "0123456789"))
				continue;
			found.comma |= strchr(cell, ',') != NULL;
			found.point |= strchr(cell, '.') != NULL;
		}
	return found;
}

/* Reports numbers that may be misread by a factor of 1000, in a file whose own numbers do not show
 * the decimal separator. */
static void note_unconfirmed(const struct table_layout *layout, struct separators found,
			     enum decimal decimal, enum decimal trained, struct buf *notes)
{
	bool comma = decimal == DECIMAL_COMMA;

	if (comma ? found.point
		  : decimal == DECIMAL_POINT && found.comma && layout->delimiter != ',')
		buf_addf(
			notes,
			"'%s': reading numbers like 1%c234 as 1234, although none of the first "
			"rows "
			"confirms that this file has decimal %s; check the file and data.decimal\n",
			layout->name, comma ? '.' : ',', comma ? "commas" : "points");
	else if (decimal == DECIMAL_AUTO && trained == DECIMAL_COMMA && found.point)
		buf_addf(notes,
			 "'%s': reading numbers like 1.234 with a decimal point, because the "
			 "delimiter differs from that of the training data; to override this, set "
			 "both data.delimiter and data.decimal\n",
			 layout->name);
}

struct table_dialect table_layout_dialect(const struct table_layout *layout,
					  const struct column *columns,
					  const struct table_dialect *others, struct buf *notes)
{
	struct table_dialect trained = others ? *others : (struct table_dialect){ 0 };
	struct table_dialect out = { .decimal = (enum decimal)layout->params->decimal };
	bool foreign = is_foreign(layout, trained);
	struct separators found;

	if (layout->syntax)
		return (struct table_dialect){ .decimal = DECIMAL_POINT, .confirmed = true };
	found = find_separators(layout, columns);
	if (foreign && out.decimal == trained.decimal &&
	    layout->delimiter != table_layout_given_delimiter(layout->params))
		out.decimal = DECIMAL_AUTO;
	if (layout->params->version >= 4) {
		out.delimiter = layout->delimiter;
		out.thousands = found.comma || out.decimal == DECIMAL_POINT;
	}
	out.confirmed = found.shown[DECIMAL_POINT] || found.shown[DECIMAL_COMMA];
	if (!out.confirmed) {
		if (out.decimal == DECIMAL_AUTO && !foreign)
			out.decimal = trained.decimal;
		if (others)
			note_unconfirmed(layout, found, out.decimal, trained.decimal, notes);
	} else if (out.decimal == DECIMAL_AUTO &&
		   found.shown[DECIMAL_POINT] != found.shown[DECIMAL_COMMA]) {
		out.decimal = found.shown[DECIMAL_COMMA] ? DECIMAL_COMMA : DECIMAL_POINT;
		if (out.decimal == DECIMAL_COMMA && !layout->model)
			buf_addf(notes,
				 "'%s': detected decimal commas; set data.decimal to confirm or "
				 "override\n",
				 layout->name);
	}
	return out;
}

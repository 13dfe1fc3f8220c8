/* The layout of a table: record syntax, delimiter, column names and first data rows. */
#include "runtime/data/table/table_layout.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/data/table/ahead.h"
#include "runtime/data/table/boundary.h"
#include "runtime/data/table/dialect.h"
#include "runtime/data/table/frame_params.h"
#include "runtime/data/table/schema_table.h"
#include "runtime/data/table/table_slice.h"
#include "runtime/data/text/text_stream.h"

enum { LOOKED = 1024 }; /* records, some of which may be empty */

/* Which lines that start with '#' are taken for comments. */
enum comment_guess {
	COMMENTS_NONE,
	COMMENTS_LIKELY,  /* all at the start of the file, and remarks anywhere */
	COMMENTS_REMARKS, /* see boundary_is_remark */
	COMMENTS_CERTAIN, /* those that do not fit the layout */
};

struct look {
	struct table_layout *layout;
	const struct buf *source;
	char declared;	 /* delimiter of a "sep=" line */
	size_t start;	 /* offset after that line and the comments that follow it */
	struct buf text; /* the first lines of the source, with blanks in place of comments */
	struct ahead ahead;
	bool headed;	     /* there is certainly a header below the first comments */
	size_t comments;     /* count of those comments */
	const char *comment; /* the last of them, in the source */
};

static bool is_comment(const struct look *look, const char *line, bool leading,
		       enum comment_guess guess)
{
	const struct table_layout *layout = look->layout;
	bool remark = boundary_is_remark(layout, line);

	if (line[0] != '#' || guess == COMMENTS_NONE)
		return false;
	if (guess != COMMENTS_CERTAIN)
		return remark || (leading && guess == COMMENTS_LIKELY);
	return boundary_is_comment(layout, line) ||
	       (leading && look->headed &&
		(remark || boundary_line_width(layout, line) != layout->width));
}

/* Reads the first records without the comments. Blanks preserve offsets and line numbers. */
static void look_read(struct look *look, enum comment_guess guess)
{
	const char *source = look->source->data, *end = source + look->source->length;
	const char *first = source, *next;
	bool leading = true;
	size_t kept = 0;

	look->text.length = look->comments = 0;
	buf_add(&look->text, "", 0);
	if (!dialect_declared(source, &first, &look->declared))
		look->declared = '\0';
	look->start = (size_t)(first - source);
	for (const char *line = source; line < end && kept < LOOKED; line = next) {
		size_t length = strcspn(line, "\n");
		bool comment = line >= first && is_comment(look, line, leading, guess);
		bool data = !comment && line >= first && strspn(line, " \t\r") < length;

		next = data ? boundary_first(look->layout, line, end)
			    : line + length + (line + length < end);
		buf_add(&look->text, line, (size_t)(next - line));
		if (!data)
			memset(look->text.data + (line - source), ' ', length);
		kept += data;
		leading = leading && !data;
		if (!comment || !leading)
			continue;
		look->comments++;
		look->start = look->text.length;
		if (strspn(line, "# \t\r") < length)
			look->comment = line;
	}
	ahead_read(&look->ahead, look->layout, &look->text, look->declared);
}

static void adopt_shape(struct look *look)
{
	const struct ahead *ahead = &look->ahead;
	const struct header *header = &ahead->header;

	look->layout->delimiter = ahead->delimiter;
	look->layout->width = header->width;
	look->layout->numeric = header_is_numeric(ahead->records + header->samples,
						  ahead->count - header->samples, 0);
}

/* True if a line that starts with "# " can be a whole inference input. */
static bool takes_any_line(const struct schema_table *model)
{
	return model && model->feature_count == 1 && model->numbers == 0;
}

/* Comments are declared from rows by the shape of the table, so a first pass finds that shape
 * without the likely comments. Returns false if it needs more text. */
static bool look_past_comments(struct look *look, bool ended)
{
	struct table_layout *layout = look->layout;
	const struct ahead *ahead = &look->ahead;
	const char *text = look->source->data;

	layout->comments = layout->params->version >= 4;
	look_read(look, layout->comments ? COMMENTS_LIKELY : COMMENTS_NONE);
	if (!layout->comments || (text[0] != '#' && !strstr(text, "\n#")))
		return true;
	if (ahead->count == 0)
		look_read(look, COMMENTS_REMARKS);
	if (ahead->count == 0) {
		look_read(look, COMMENTS_NONE);
		return ended || takes_any_line(layout->model);
	}
	adopt_shape(look);
	look->headed =
		ahead->header.names < ahead->header.samples && !ahead->header.doubt &&
		(layout->params->header == HEADER_AUTO || !header_has_numbers(&ahead->records[0]));
	look->comment = NULL;
	look_read(look, COMMENTS_CERTAIN);
	return true;
}

/* Splits a comment into names; true if there is one for each column. */
static bool split_comment(struct look *look, const char *text, char delimiter)
{
	struct table_layout *layout = look->layout;
	struct record_reader reader = { .delimiter = delimiter,
					.plain_quotes = !layout->params->quote };
	char *line = xasprintf("%.*s", (int)strcspn(text, "\n"), text);
	struct error ignored;
	struct record names;
	bool fits;

	reader.next = line;
	reader.end = line + strlen(line);
	fits = record_next(&reader, &ignored) > 0 && reader.count == layout->width;
	names = (struct record){ .fields = reader.fields, .count = reader.count };
	fits = fits && header_has_words(&names) &&
	       (delimiter == layout->delimiter || !header_has_numbers(&names));
	if (fits)
		layout->names = xcalloc(layout->width, sizeof(*layout->names));
	for (size_t i = 0; fits && i < layout->width; i++)
		layout->names[i] = xstrdup(names.fields[i]);
	record_release(&reader);
	free(line);
	return fits;
}

/* numpy.savetxt writes the header as a comment, with whatever delimiter its caller typed. */
static bool names_from_comment(struct look *look)
{
	struct table_layout *layout = look->layout;
	const struct header *header = &look->ahead.header;
	const char *text = look->comment + strspn(look->comment, "# \t");
	char *whole;

	if (layout->params->header == HEADER_NO || layout->width < 2 || look->headed ||
	    (header->samples > 0 && layout->params->header == HEADER_AUTO))
		return false;
	if (!split_comment(look, text, layout->delimiter) && !split_comment(look, text, ',') &&
	    !split_comment(look, text, ' '))
		return false;
	whole = xasprintf("%.*s%s", (int)(text - look->comment), look->comment, layout->names[0]);
	if (strncmp(whole, "# of ", 5) == 0 || ahead_is_wanted(layout, whole)) {
		free(layout->names[0]);
		layout->names[0] = whole;
	} else {
		free(whole);
	}
	return true;
}

static bool are_empty(const struct record *records, size_t count, size_t column)
{
	for (size_t i = 0; i < count; i++)
		if (column < records[i].count && records[i].fields[column][0])
			return false;
	return count > 0;
}

/* A header may lack the name of the first column (R's row names) or of an empty last one. */
static int name_columns(struct look *look, struct error *err)
{
	struct table_layout *layout = look->layout;
	const struct ahead *ahead = &look->ahead;
	const struct record *names = &ahead->records[ahead->header.names];
	size_t samples = ahead->header.samples, width = layout->width, count = names->count, shift;

	while (count > width && !names->fields[count - 1][0])
		count--;
	if (count != width && count + 1 != width)
		return error_set(err,
				 "%s:%zu: the header has %zu names, but the rows have %zu columns",
				 layout->name, names->line, count, width);
	shift = count < width &&
		!are_empty(ahead->records + samples, ahead->count - samples, width - 1);
	layout->names = xcalloc(width, sizeof(*layout->names));
	for (size_t i = 0; i < width; i++)
		layout->names[i] =
			xstrdup(i < shift || i - shift >= count ? "" : names->fields[i - shift]);
	return 0;
}

/* Keeps the records above the data, which recur in concatenated files. A record without words, or
 * of a single column, might be data. */
static void keep_above(struct look *look)
{
	struct table_layout *layout = look->layout;
	struct ahead *ahead = &look->ahead;

	if (layout->params->version < 4 || layout->width < 2 || !layout->names)
		return;
	layout->above = xcalloc(ahead->header.samples, sizeof(*layout->above));
	for (size_t i = 0; i < ahead->header.samples; i++)
		if (header_has_words(&ahead->records[i]))
			layout->above[layout->above_count++] = record_copy(&ahead->records[i]);
	layout->text = ahead->text;
	ahead->text = (struct buf){ 0 };
}

static void note_guesses(const struct look *look, struct buf *notes)
{
	const struct table_layout *layout = look->layout;
	const struct header *header = &look->ahead.header;
	const struct frame_params *params = layout->params;
	size_t skipped = look->comments + header->samples - (layout->names != NULL);

	if (!layout->model && !layout->params->delimiter && !look->declared &&
	    layout->delimiter != ',')
		buf_addf(notes,
			 "'%s': detected %s as the delimiter; set data.delimiter to confirm or "
			 "override\n",
			 layout->name, dialect_name(layout->delimiter));
	if (header->doubt)
		buf_addf(notes,
			 "'%s': treating line %zu as the header because %s; if it is data, set "
			 "data.header: no\n",
			 layout->name, look->ahead.records[header->names].line, header->doubt);
	if (look->comment && layout->params->header == HEADER_AUTO)
		buf_addf(
			notes,
			"'%s': treating the comment on line %zu as the header; if it has no column "
			"names, set data.header: no\n",
			layout->name,
			1 + text_stream_count_lines(look->source->data,
						    (size_t)(look->comment - look->source->data)));
	if (!layout->names && !layout->model && !params->train && params->header == HEADER_AUTO &&
	    params->version >= 4)
		buf_addf(notes,
			 "'%s': no header found, so the first row is data; set data.header to "
			 "confirm "
			 "or override\n",
			 layout->name);
	if (!skipped)
		return;
	buf_addf(notes, "'%s': skipped %zu %s of comments, titles or units above the data",
		 layout->name, skipped, skipped == 1 ? "line" : "lines");
	if (header->samples > header->names + 2)
		buf_addf(notes, "; the column names are those of line %zu",
			 look->ahead.records[header->names].line);
	buf_add(notes, "\n", 1);
}

static int look_detect(struct look *look, bool ended, struct buf *notes, struct error *err)
{
	struct ahead *ahead = &look->ahead;
	struct header *header = &ahead->header;

	if (!look_past_comments(look, ended))
		return 0;
	/* With --skip-invalid, inference answers the rows before an invalid one. */
	if (ahead->failed && (ended || !ahead->unterminated) &&
	    (!look->layout->model || ahead->count == 0))
		return error_set(err, "%s", ahead->err.text);
	if (ahead->count == 0)
		return 0;
	adopt_shape(look);
	if (look->comment && look->comments && names_from_comment(look))
		header->samples = 0;
	else
		look->comment = NULL;
	if (header->names < header->samples && name_columns(look, err) < 0)
		return -1;
	if (header->samples > 0)
		look->start = ahead->ends[header->samples - 1];
	if (notes)
		note_guesses(look, notes);
	keep_above(look);
	return 1;
}

int table_layout_detect(struct table_layout *layout, const struct buf *text, bool ended,
			size_t *start, struct buf *notes, struct error *err)
{
	struct look look = { .layout = layout, .source = text };
	int status = look_detect(&look, ended, notes, err);

	*start = look.start;
	ahead_release(&look.ahead);
	buf_release(&look.text);
	return status;
}

void table_layout_release(struct table_layout *layout)
{
	if (layout->syntax && layout->syntax->release)
		layout->syntax->release(layout->state);
	for (size_t i = 0; layout->names && i < layout->width; i++)
		free(layout->names[i]);
	free(layout->names);
	for (size_t i = 0; i < layout->above_count; i++)
		free(layout->above[i].fields);
	free(layout->above);
	buf_release(&layout->text);
	table_slice_free_first(layout);
	*layout = (struct table_layout){ 0 };
}

bool table_layout_is_empty(const struct table_layout *layout, size_t column)
{
	return are_empty(layout->first, layout->first_count, column);
}

bool table_layout_is_nameless(const struct table_layout *layout, size_t column)
{
	const char *name = layout->names ? layout->names[column] : NULL;

	return name && (!name[0] || strncmp(name, "Unnamed: ", 9) == 0);
}

/* True if the file has another delimiter than the training data, whose decimal separator is known.
 * If their delimiter is unknown, it is that of the recipe, or else the usual one. */
static bool is_foreign(const struct table_layout *layout, struct table_dialect trained)
{
	char delimiter =
		trained.delimiter ? trained.delimiter : ahead_given_delimiter(layout->params);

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

			if (columns &&
			    (columns[c].kind > CELL_LABEL ||
			     (layout->params->unlabelled && columns[c].kind == CELL_LABEL)))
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
	    layout->delimiter != ahead_given_delimiter(layout->params))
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

/* Detects the layout of delimited text: its comments, header and first row of data. */
#include "runtime/data/table/syntax/layout_detect.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/table/syntax/ahead.h"
#include "runtime/data/table/syntax/boundary.h"
#include "runtime/data/table/syntax/table_params.h"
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
	SCOPED(record_release)
	struct record_reader reader = { .delimiter = delimiter,
					.plain_quotes = !layout->params->quote,
					.single_quotes = layout->params->quote == QUOTE_SINGLE };
	SCOPED_FREE char *line = xasprintf("%.*s", (int)strcspn(text, "\n"), text);
	struct record names;

	reader.next = line;
	reader.end = line + strlen(line);
	if (record_next(&reader, IGNORE_ERROR) <= 0 || reader.count != layout->width)
		return false;
	names = (struct record){ .fields = reader.fields, .count = reader.count };
	if (!header_has_words(&names) ||
	    (delimiter != layout->delimiter && header_has_numbers(&names)))
		return false;
	layout->names = xcalloc(layout->width, sizeof(*layout->names));
	for (size_t i = 0; i < layout->width; i++)
		layout->names[i] = xstrdup(names.fields[i]);
	return true;
}

/* numpy.savetxt writes the header as a comment, with whatever delimiter its caller typed. */
static bool names_from_comment(struct look *look)
{
	struct table_layout *layout = look->layout;
	const struct header *header = &look->ahead.header;
	const char *text = look->comment + strspn(look->comment, "# \t");
	SCOPED_FREE char *whole = NULL;

	if (layout->params->header == HEADER_NO || layout->width < 2 || look->headed ||
	    (header->samples > 0 && layout->params->header == HEADER_AUTO))
		return false;
	if (!split_comment(look, text, layout->delimiter) && !split_comment(look, text, ',') &&
	    !split_comment(look, text, ' '))
		return false;
	whole = xasprintf("%.*s%s", (int)(text - look->comment), look->comment, layout->names[0]);
	if (strncmp(whole, "# of ", 5) == 0 || ahead_is_wanted(layout, whole)) {
		free(layout->names[0]);
		layout->names[0] = TAKE(whole);
	}
	return true;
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
	if (count != width && count + 1 != width) {
		error_set(err, "the header has %zu names, but the rows have %zu columns", count,
			  width);
		return error_prefix_line(err, layout->name, names->line);
	}
	shift = count < width &&
		!records_lack_column(ahead->records + samples, ahead->count - samples, width - 1);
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

/* Without numbers, a header with other names than the model's looks like a sample. */
static bool may_hide_header(const struct look *look)
{
	const struct schema_table *model = look->layout->model;

	return model && !look->layout->names && look->layout->params->header == HEADER_AUTO &&
	       model->feature_count > 0 && model->numbers == 0 &&
	       column_has_name(model->features[0]) && !header_has_numbers(&look->ahead.records[0]);
}

static void note_guesses(const struct look *look, struct buf *notes)
{
	const struct table_layout *layout = look->layout;
	const struct header *header = &look->ahead.header;
	const struct table_params *params = layout->params;
	size_t skipped = look->comments + header->samples - (layout->names != NULL);

	if (!layout->model && !layout->params->delimiter && !look->declared &&
	    layout->delimiter != ',')
		buf_addf(notes,
			 "'%s': detected %s as the delimiter; set data.delimiter to confirm or "
			 "override\n",
			 layout->name, dialect_name(layout->delimiter));
	if (header->doubt)
		buf_addf(notes, "'%s': treating line %zu as the header because %s%s\n",
			 layout->name, look->ahead.records[header->names].line, header->doubt,
			 params->of_chats ? "" : "; if it is data, set data.header: no");
	if (look->comment && layout->params->header == HEADER_AUTO)
		buf_addf(notes, "'%s': treating the comment on line %zu as the header%s\n",
			 layout->name,
			 1 + text_stream_count_lines(look->source->data,
						     (size_t)(look->comment - look->source->data)),
			 params->of_chats ? ""
					  : "; if it has no column names, set data.header: no");
	if (!layout->names && !layout->model && !params->train && params->header == HEADER_AUTO &&
	    params->version >= 4)
		buf_addf(notes,
			 "'%s': no header found, so the first row is data; set data.header to "
			 "confirm "
			 "or override\n",
			 layout->name);
	if (may_hide_header(look))
		buf_addf(notes,
			 "'%s': line %zu is read as data; if it is a header, use the model's "
			 "column names, such as '%s'; if not, confirm with --set data.header=no\n",
			 layout->name, look->ahead.records[0].line,
			 layout->model->features[0]->name);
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
	    (!look->layout->model || ahead->count == 0)) {
		*err = ahead->err;
		return -1;
	}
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

int layout_detect(struct table_layout *layout, const struct buf *text, bool ended, size_t *start,
		  struct buf *notes, struct error *err)
{
	struct look look = { .layout = layout, .source = text };
	int status = look_detect(&look, ended, notes, err);

	*start = look.start;
	ahead_release(&look.ahead);
	buf_release(&look.text);
	return status;
}

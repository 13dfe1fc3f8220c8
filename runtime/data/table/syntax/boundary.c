/* Finds comments and the boundaries of records in a table's text, without splitting fields. */
#define _GNU_SOURCE /* memrchr */
#include "runtime/data/table/syntax/boundary.h"

#include <string.h>

#include "runtime/data/table/syntax/dialect.h"
#include "runtime/data/table/syntax/table_layout.h"
#include "runtime/data/table/syntax/table_params.h"

static bool has_quotes(const struct table_layout *layout)
{
	return !layout->syntax && layout->params->quote;
}

static char quote_of(const struct table_layout *layout)
{
	return layout->params->quote == QUOTE_SINGLE ? '\'' : '"';
}

static bool is_blank_character(char c)
{
	return c == ' ' || c == '\t' || c == '\r';
}

size_t boundary_line_width(const struct table_layout *layout, const char *line)
{
	bool spaces = layout->delimiter == ' ', quotes = has_quotes(layout), quoted = false;
	size_t width = !spaces;

	for (const char *at = line; *at && *at != '\n'; at++) {
		if (!quoted && spaces)
			width += !is_blank_character(*at) &&
				 (at == line || is_blank_character(at[-1]));
		else if (!quoted)
			width += *at == layout->delimiter;
		quoted ^= quotes && *at == quote_of(layout);
	}
	return quoted ? 0 : width;
}

bool boundary_is_remark(const struct table_layout *layout, const char *line)
{
	return line[0] == '#' && strchr(" \t\r\n#", line[1]) &&
	       (line[1] != '\t' || layout->delimiter != '\t');
}

/* True if the first field is a spreadsheet error such as #N/A, or the #### of a narrow column. */
static bool starts_with_error(const struct table_layout *layout, const char *line)
{
	const char stops[] = { '\n', '\r', layout->delimiter, '\0' };
	size_t length = strcspn(line, stops);
	char field[32] = "";

	if (length >= sizeof(field))
		return false;
	memcpy(field, line, length);
	return numeral_missing(field) || (strspn(line, "#") == length && layout->delimiter != ' ' &&
					  line[length] == layout->delimiter);
}

/* Hashtags and colour codes also start with '#', so a comment needs two of three signs: a blank
 * after the '#', a numeric first column, and the wrong number of fields. */
bool boundary_is_comment(const struct table_layout *layout, const char *line)
{
	size_t width;

	if (line[0] != '#' || !layout->comments || starts_with_error(layout, line))
		return false;
	width = boundary_line_width(layout, line);
	return boundary_is_remark(layout, line) + layout->numeric +
		       (width != layout->width && (width > 0 || layout->numeric)) >=
	       2;
}

/* True if the quote is at the start of a field of the record that starts at `record`. */
static bool opens_field(const struct table_layout *layout, const char *record, const char *quote)
{
	const char *at = quote;

	if (!layout->delimiter) /* not detected yet */
		return at == record || strchr(dialect_delimiters, at[-1]);
	while (at > record && at[-1] != layout->delimiter && (at[-1] == ' ' || at[-1] == '\t'))
		at--;
	return at == record || at[-1] == layout->delimiter ||
	       (layout->delimiter == ' ' && (at < quote || at[-1] == *quote));
}

/* `at` is inside a quoted field. Returns its end, or NULL. */
static const char *skip_quoted(const char *at, const char *end, char quote)
{
	while ((at = memchr(at, quote, (size_t)(end - at))) && ++at < end && *at == quote)
		at++;
	return at;
}

/* Continues at `at`, outside quotes. Returns the end of the first or last record, or `record`. */
static const char *scan_records(const struct table_layout *layout, const char *record,
				const char *at, const char *end, bool first)
{
	while (at && at < end) {
		const char *quote = has_quotes(layout)
					    ? memchr(at, quote_of(layout), (size_t)(end - at))
					    : NULL;
		size_t plain = (size_t)((quote ? quote : end) - at);
		const char *line = first ? memchr(at, '\n', plain) : memrchr(at, '\n', plain);

		record = line ? line + 1 : record;
		if (!quote || (line && first))
			break;
		if (record >= at && boundary_is_comment(layout, record))
			at = memchr(quote, '\n', (size_t)(end - quote));
		else if (opens_field(layout, record, quote))
			at = skip_quoted(quote + 1, end, *quote);
		else
			at = quote + 1;
	}
	return record;
}

const char *boundary_first(const struct table_layout *layout, const char *text, const char *end)
{
	const char *line = text + strcspn(text, "\n");

	if (!memchr(text, quote_of(layout), (size_t)(line - text)))
		return line + (line < end);
	line = scan_records(layout, text, text, end, true);
	return line > text ? line : end;
}

const char *boundary_last(const struct table_layout *layout, const char *text, const char *end)
{
	return scan_records(layout, text, text, end, false);
}

/* True if no quoted field starts or ends between the lines, and they do not look like prose. */
static bool are_records(const struct table_layout *layout, const char *line, const char *end)
{
	for (; line < end; line += strcspn(line, "\n") + 1) {
		size_t width = boundary_line_width(layout, line);
		size_t blanks = strspn(line, " \t\r");

		if ((width == 0 || width > layout->width) && line[blanks] != '\n' &&
		    !boundary_is_comment(layout, line))
			return false;
	}
	return true;
}

/* An odd run of quotes after an ordinary character either closes a field or is part of an unquoted
 * one. In both cases, the text after it is outside quotes. */
const char *boundary_resynchronise(const struct table_layout *layout, const char *text,
				   const char *end)
{
	const char *at = text, *record;

	if (!has_quotes(layout) || are_records(layout, text, end))
		return text;
	while ((at = memchr(at, quote_of(layout), (size_t)(end - at)))) {
		size_t run = strspn(at, (char[]){ *at, '\0' });
		bool ordinary = at > text && at[-1] != layout->delimiter && at[-1] != '\n' &&
				!is_blank_character(at[-1]);

		at += run;
		if (!ordinary || run % 2 == 0)
			continue;
		record = scan_records(layout, text, at, end, true);
		return record == text ? end : record;
	}
	return memchr(text, quote_of(layout), (size_t)(end - text)) ? end : text;
}

/* Dialect of a file of delimited text, detected from its first lines. */
#include "runtime/data/table/syntax/dialect.h"

#include <string.h>
#include <strings.h>

enum { LINES = 100, DELIMITERS = 5 };

const char *const dialect_names[] = { "auto", "comma", "semicolon", "tab", "pipe", "space", NULL };
const char dialect_delimiters[] = ",;\t| ";

struct line {
	size_t times[DELIMITERS]; /* occurrences of each delimiter outside quotes */
	bool aligned;		  /* several spaces separate some fields */
};

/* Counts delimiters in a line and returns the next line's start. Runs of blanks count once. */
static const char *count_line(struct line *line, const char *at, const char *end, bool plain)
{
	bool quoted = false, blank = false, begun = false;

	*line = (struct line){ 0 };
	for (; at < end && (quoted || *at != '\n'); at++) {
		const char *found = memchr(dialect_delimiters, *at, DELIMITERS - 1);

		if (*at == '"' && !plain)
			quoted = !quoted;
		if (quoted || *at == '\r')
			continue;
		if (found)
			line->times[found - dialect_delimiters]++;
		if (*at == ' ' || *at == '\t') {
			line->aligned = line->aligned || (begun && at[0] == ' ' && at[1] == ' ');
			blank = true;
			continue;
		}
		line->times[DELIMITERS - 1] += begun && blank;
		begun = true;
		blank = false;
	}
	return at + (at < end);
}

/* The maximum number of lines with equally many delimiters, at least one each. */
static size_t alike(const struct line *lines, size_t count, size_t delimiter)
{
	size_t most = 0;

	for (size_t i = 0; i < count; i++) {
		size_t times = lines[i].times[delimiter], same = 0;

		for (size_t k = 0; times && k < count; k++)
			same += lines[k].times[delimiter] == times;
		most = same > most ? same : most;
	}
	return most;
}

/* True if all lines have columns aligned with spaces, and perhaps a tab before the last. */
static bool are_aligned(const struct line *lines, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (!lines[i].aligned)
			return false;
	return alike(lines, count, DELIMITERS - 1) == count;
}

char dialect_delimiter(const char *text, const char *end, bool plain_quotes)
{
	/* Priority: decimals and texts contain commas, and all texts contain blanks, even with
	 * another delimiter. */
	static const size_t order[DELIMITERS] = { 1, 2, 3, 0, 4 };
	struct line lines[LINES] = { 0 };
	size_t count = 0, most = 0;
	char best = '\0';

	while (text < end && count < LINES) {
		const char *start = text;

		text = count_line(&lines[count], text, end, plain_quotes);
		count += strspn(start, " \t\r\n") < (size_t)(text - start);
	}
	for (size_t i = 0; i < DELIMITERS; i++) {
		size_t same = alike(lines, count, order[i]);

		if (same > most && (order[i] < DELIMITERS - 1 || same == count)) {
			most = same;
			best = dialect_delimiters[order[i]];
		}
	}
	/* R's write.table separates with blanks, and has no name for the column of row names. */
	if (!best && count > 2 && alike(lines + 1, count - 1, DELIMITERS - 1) == count - 1 &&
	    lines[0].times[DELIMITERS - 1] > 0 &&
	    lines[0].times[DELIMITERS - 1] + 1 == lines[1].times[DELIMITERS - 1])
		best = ' ';
	if (best == '\t' && are_aligned(lines, count))
		best = ' ';
	return best;
}

const char *dialect_name(char delimiter)
{
	const char *found = memchr(dialect_delimiters, delimiter, DELIMITERS);

	return found ? dialect_names[1 + (found - dialect_delimiters)]
		     : "character from the \"sep=\" line";
}

bool dialect_declared(const char *text, const char **next, char *delimiter)
{
	if (strncasecmp(text, "sep=", 4) != 0 || !text[4] || text[4] == '\n' || text[4] == '\r')
		return false;
	*delimiter = text[4];
	text += 5;
	text += *text == '\r';
	if (*text != '\n')
		return false;
	*next = text + 1;
	return true;
}

/* Reduces a line of a program's output to the text that a terminal would show. */
#include "lib/base/plain_line.h"

#include <stdbool.h>

#include "lib/base/buf.h"

/* Length of the control sequence (ECMA-48 CSI) at `text`, such as a colour; 0: none. */
static size_t sequence_length(const char *text, size_t length)
{
	size_t at = 2;

	if (length < 3 || text[0] != '\033' || text[1] != '[')
		return 0;
	while (at < length && text[at] >= ' ' && text[at] < '@')
		at++;
	return at < length && text[at] >= '@' && text[at] <= '~' ? at + 1 : 0;
}

char *plain_line(const char *line, size_t length)
{
	struct buf shown = { 0 };
	bool redrawn = false;

	for (size_t at = 0, skip; at < length; at += skip ? skip : 1) {
		skip = sequence_length(line + at, length - at);
		if (line[at] == '\r') {
			redrawn = true;
		} else if (!skip) {
			buf_consume(&shown, redrawn ? shown.length : 0);
			buf_add(&shown, line[at] ? line + at : "?", 1);
			redrawn = false;
		}
	}
	return buf_take(&shown);
}

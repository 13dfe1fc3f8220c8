/* Splits text into lines, in place. */
#include "lib/base/line.h"

#include <string.h>

char *line_cut(char **text)
{
	char *line = *text, *end = line + strcspn(line, "\n");

	if (!*line)
		return NULL;
	*text = *end ? end + 1 : end;
	*end = '\0';
	return line;
}

/* The live line: progress that is rewritten in place on a terminal. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/rundir/progress.h"
#include "lib/system/terminal.h"

static bool line_is_shown; /* the terminal's cursor is on a live line */

void progress_hide(void)
{
	if (line_is_shown)
		terminal_write_trusted(STDERR_FILENO, "\r\033[K");
	line_is_shown = false;
}

void progress_show(const char *full, const char *narrow)
{
	size_t width = terminal_width(STDERR_FILENO) - 1;

	/* A line that wraps could not be rewritten. */
	terminal_write_trusted(STDERR_FILENO, "\r\033[K");
	fprintf(stderr, "%.*s", (int)width, strlen(full) > width ? narrow : full);
	line_is_shown = true;
}

/* Shows the progress and the script output that a run's control server sends. */
#include "cmd/cli/live_view.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/flags.h"
#include "lib/base/json.h"
#include "lib/rundir/echo.h"
#include "lib/rundir/progress.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"

#define PLAIN_S 10.0

void live_view_open(struct live_view *view, const struct flags *flags, bool may_rewrite)
{
	*view = (struct live_view){ .flags = flags,
				    .live = may_rewrite && !flags->quiet &&
					    terminal_rewrites(STDERR_FILENO) };
	if (view->live)
		log_before_line(progress_hide);
}

static void show_picture(struct live_view *view, const struct json *picture)
{
	const char *full = json_get_text(picture, "full");
	const char *narrow = json_get_text(picture, "narrow");

	if (!full || !narrow || view->flags->quiet)
		return;
	if (view->live) {
		progress_show(full, narrow);
	} else if (clock_now() >= view->shown + PLAIN_S && strcmp(view->last, full) != 0) {
		snprintf(view->last, sizeof(view->last), "%s", full);
		view->shown = clock_now();
		fprintf(stderr, "%s\n", full);
	}
}

bool live_view_show(struct live_view *view, const struct json *message)
{
	const char *kind = json_get_text_or(message, "kind", ""),
		   *lines = json_get_text(message, "lines");
	bool to_stdout = strcmp(kind, "stdout") == 0 && !view->flags->json;

	if (strcmp(kind, "picture") == 0) {
		show_picture(view, message);
	} else if (lines && !view->flags->quiet) {
		view->live &= !to_stdout || !echo_is_piped();
		echo_print(lines, to_stdout);
	}
	return strcmp(kind, "picture") == 0 || lines;
}

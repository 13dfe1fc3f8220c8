/* Programs that a run launches instead of training. */
#include "lib/rundir/programs.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/shell.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/rundir.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define LIVE_S	0.5 /* seconds between two updates of the live line */
#define PLAIN_S 10.0
#define CHECK_S 0.5

static double programs_elapsed(const struct programs *programs)
{
	return programs->began > 0 ? clock_now() - programs->began : 0;
}

int programs_begin(struct programs *programs, uint32_t count, struct error *err)
{
	struct json *json = json_object_new();
	struct buf line = { 0 };
	int status;

	json_add_text(json, "kind", "launch");
	json_add_text(json, "command", programs->command);
	json_add_count(json, "world", count);
	json_print(json, 0, &line);
	buf_add(&line, "\n", 1);
	status = rundir_write(programs->rundir, RUNDIR_METRICS, line.data, line.length, err);
	buf_release(&line);
	json_free(json);
	programs->began = programs->shown = clock_now();
	if (programs->live)
		log_before_line(progress_hide);
	log_info("%u process%s: %s", count, count == 1 ? "" : "es", programs->command);
	log_info("to see the output: dstrain logs %s --follow",
		 shell_path(programs->rundir->path).text);
	return status;
}

/* Of a line that overwrites itself, as progress bars do, the end counts. */
static void hear(struct programs *programs, const char *said)
{
	const char *last = said ? strrchr(said, '\r') : NULL;

	said = last ? last + 1 : said;
	if (!said || !setting_is_text(said) || (programs->said && !strcmp(said, programs->said)))
		return;
	free(programs->said);
	programs->said = xstrdup(said);
}

static struct buf draw(const struct programs *programs)
{
	struct buf line = { 0 };
	char ran[32];

	buf_addf(&line, "running for %s",
		 units_show_seconds(ran, sizeof(ran), programs_elapsed(programs)));
	if (programs->said)
		buf_addf(&line, "  %s", programs->said);
	return line;
}

int programs_show(struct programs *programs, const char *said, struct control_server *server,
		  struct error *err)
{
	double now = clock_now(), ran = programs_elapsed(programs);
	struct buf line;

	hear(programs, said);
	line = draw(programs);
	if (programs->live && now >= programs->shown + LIVE_S) {
		progress_show(buf_text(&line), buf_text(&line));
		programs->shown = now;
	}
	/* Plain lines become rarer, as they say little. */
	if (!programs->live && !programs->quiet && ran >= fmax(PLAIN_S, 2 * programs->told)) {
		log_progress("%s", buf_text(&line));
		programs->told = ran;
	}
	if (control_server_wants_progress(server))
		control_server_progress(server, buf_text(&line), buf_text(&line));
	buf_release(&line);
	if (now < programs->checked + CHECK_S)
		return 0;
	programs->checked = now;
	return rundir_check(programs->rundir, err);
}

struct progress_totals programs_totals(const struct programs *programs)
{
	double seconds = programs_elapsed(programs);

	return (struct progress_totals){ .command = programs->command,
					 .elapsed_s = seconds,
					 .here_s = seconds,
					 .last_loss = NAN };
}

void programs_release(struct programs *programs)
{
	if (programs->live) {
		progress_hide();
		log_before_line(NULL);
	}
	free(programs->said);
	programs->said = NULL;
}

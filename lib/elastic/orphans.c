/* The record by which the next orchestrator of a run finds workers that are still waiting. */
#include "lib/elastic/orphans.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/system/digest.h"
#include "lib/system/log.h"

enum { MARK = 16 };

/* Reads the mark of the run's workers. */
static bool orphans_read(char mark[MARK + 1], const char *run_dir)
{
	SCOPED_JSON struct json *json = run_file_json(run_dir, RUNDIR_ORPHANS);
	const char *run = json_get_text(json, "run");
	bool valid = run && strspn(run, "0123456789abcdef") == MARK && !run[MARK];

	if (valid)
		memcpy(mark, run, MARK + 1);
	return valid;
}

bool orphans_may_wait(const char *run_dir)
{
	char mark[MARK + 1];

	return orphans_read(mark, run_dir);
}

bool orphans_begin(const struct rundir *rundir, const char *ranks, double orphans_s,
		   char mark[MARK + 1])
{
	bool known = orphans_read(mark, rundir->path);
	SCOPED_JSON struct json *json = json_object_new();
	struct error err;
	uint64_t number;

	if (!known && random_bytes(&number, sizeof(number), IGNORE_ERROR) == 0)
		snprintf(mark, MARK + 1, "%016" PRIx64, number);
	json_add_text(json, "run", mark);
	json_add_text(json, "ranks", ranks);
	json_add_real(json, "orphans_s", orphans_s);
	if (run_file_write_json(rundir->path, RUNDIR_ORPHANS, json, &err) < 0)
		log_warn("%s", err.text);
	return known;
}

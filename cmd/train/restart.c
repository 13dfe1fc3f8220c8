/* Counts the starts of a command (model.command), over the restarts and resumes of its run. */
#include "cmd/train/restart.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/train/job_load.h"
#include "cmd/train/train.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/rundir/history.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

uint32_t restart_count(const struct train *train)
{
	char *path = rundir_file(&train->rundir, RUNDIR_STARTS);
	uint64_t count = file_number(path, "");
	bool continues = job_adopts(&train->load->job) && (train->load->recorded || train->begun);

	free(path);
	return continues && count < UINT32_MAX ? (uint32_t)count : 0;
}

uint64_t restart_steps(const struct train *train)
{
	struct history history = { 0 };
	uint64_t steps;

	if (restart_count(train))
		history = history_read(train->rundir.path, 0);
	steps = json_get_count(history.last_step, "step", 0);
	history_release(&history);
	return steps;
}

void restart_record(const struct train *train)
{
	char *text = xasprintf("%u\n", (unsigned)restart_count(train) + 1);
	struct error err;

	if (job_adopts(&train->load->job) &&
	    rundir_write(&train->rundir, RUNDIR_STARTS, text, strlen(text), &err) < 0)
		log_warn("%s", err.text);
	free(text);
}

void restart_log(const struct train *train)
{
	unsigned count = restart_count(train);
	size_t ranks = hosts_slots(&train->hosts);

	if (count)
		log_info("restarting the command with %zu rank%s (restart %u); to keep its "
			 "progress, "
			 "the script must load its own checkpoint",
			 ranks, ranks == 1 ? "" : "s", count);
}

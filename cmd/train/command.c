/* Counts the starts of a command (model.command), over the restarts and resumes of its run. */
#include "cmd/train/command.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/recipe/job_load.h"
#include "cmd/train/train.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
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

static struct traffic traffic_of(const struct json *facts)
{
	return (struct traffic){ .payload = json_get_count(facts, "payload_sent", 0),
				 .header = json_get_count(facts, "header_sent", 0),
				 .control = json_get_count(facts, "control_sent", 0),
				 .payload_fp32 = json_get_count(facts, "payload_fp32", 0) };
}

static void add_step(struct progress_totals *totals, const struct json *row)
{
	struct traffic traffic = traffic_of(row);

	totals->step = json_get_count(row, "step", totals->step);
	totals->last_loss = json_get_real(row, "loss", totals->last_loss);
	totals->elapsed_s = fmax(totals->elapsed_s, json_get_real(row, "elapsed_s", 0));
	traffic_add(&totals->traffic, &traffic);
}

static void add_steps(struct progress_totals *totals, const char *path)
{
	FILE *in = fopen(path, "re");
	struct error ignored;
	size_t capacity = 0;
	char *line = NULL;

	if (!in)
		return;
	while (getline(&line, &capacity, in) > 0) {
		struct json *row = strstr(line, "\"kind\":\"step\"")
					   ? json_parse(line, strlen(line), &ignored)
					   : NULL;

		if (row)
			add_step(totals, row);
		json_free(row);
	}
	fclose(in);
	free(line);
}

/* A killed run has no result, but it has metrics. */
void restart_read_totals(struct train *train)
{
	struct json *result;
	char *path;

	if (!restart_count(train))
		return;
	result = run_file_json(train->rundir.path, RUNDIR_RESULT);
	train->totals.elapsed_s = json_get_real(result, "elapsed_s", 0);
	train->totals.parameters = json_get_count(result, "parameters", 0);
	path = rundir_file(&train->rundir, RUNDIR_METRICS);
	add_steps(&train->totals, path);
	if (json_get(result, "bytes_sent")) /* includes the traffic after the last step */
		train->totals.traffic = traffic_of(result);
	json_free(result);
	free(path);
}

uint64_t restart_saved_step(const struct train *train, uint64_t step)
{
	char *path = xasprintf("%s/" RUNDIR_CHECKPOINTS "/step-%llu", train->rundir.path,
			       (unsigned long long)step);
	bool saved = restart_count(train) && file_exists(path);

	free(path);
	return saved ? step : 0;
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
			 "progress, the script must load its own checkpoint",
			 ranks, ranks == 1 ? "" : "s", count);
}

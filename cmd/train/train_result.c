/* Opens the control server of a run, and records its result. */
#include <stdlib.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/elastic.h"
#include "cmd/train/summary.h"
#include "cmd/train/train.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/metrics/metrics.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

int train_exit_status(enum supervise_end end)
{
	switch (end) {
	case SUPERVISE_DONE: return EXIT_DONE;
	case SUPERVISE_STOPPED:
	case SUPERVISE_ABORTED: return 128 + stop_signal();
	case SUPERVISE_LOST: return EXIT_LOST;
	case SUPERVISE_FAILED: break;
	}
	return EXIT_FAILED;
}

/* Failing to watch a run does not end it. */
void train_open(struct train *train)
{
	char *log;
	struct error err;

	if (train->started > 0)
		return;
	train->started = clock_wall();
	log = rundir_file(&train->rundir, RUNDIR_LOG);
	run_file_remove(train->rundir.path, RUNDIR_RESULT);
	if (runs_enter(train->rundir.path, NULL, &err) < 0)
		log_warn("`dstrain ps` will not show this run: %s", err.text);
	train->server = control_server_open(train->rundir.path, log, &err);
	if (!train->server)
		log_warn("`dstrain attach` and `dstrain stop` will not work for this run: %s",
			 err.text);
	log_info("run directory %s", train->rundir.path);
	free(log);
}

void train_store_result(const struct train *train, const struct json *result)
{
	struct error err;

	if (rundir_check(&train->rundir, &err) == 0 &&
	    run_file_write_json(train->rundir.path, RUNDIR_RESULT, result, &err) < 0) {
		log_warn("%s", err.text);
		runs_enter(train->rundir.path, result, &err); /* another disk may have space */
	}
}

/* Result of the run as JSON; caller frees. */
struct json *train_result(const struct train *train, struct summary *summary)
{
	struct json *json;
	struct error why;

	summary->name = train->load->job.params.name;
	summary->rundir = train->rundir.path;
	summary->hosts = train->hosts.count;
	summary->world = hosts_slots(&train->hosts);
	summary->plan = train_plan_chosen(train);
	summary->strategy = train_plan_prediction(train) ? NULL : train->load->job.sync.entry->name;
	summary->started = train->started;
	summary->patience = train->load->job.params.patience;
	summary->exit_status = train_exit_status(summary->end);
	json = summary_json(summary);
	if (input_history_overlaps(&train->history, &train->inputs, &why))
		json_add_bool(json, "test_may_overlap_train", true);
	json_copy_member(json, train->load->census, "unmatched");
	json_copy_member(json, train->load->census, "dropped");
	if (train->adaptive.decisions.count)
		json_add(json, "decisions", decisions_json(&train->adaptive.decisions, false));
	if (train->elastic)
		elastic_add_status(train->elastic, json);
	return json;
}

/* Sends the result to attached clients, and records it for later ones. */
void train_close(struct train *train, struct json *result)
{
	train_store_result(train, result);
	metrics_close(train->metrics, result);
	train->metrics = NULL;
	control_server_close(train->server, result);
	train->server = NULL;
	train->result = result;
}

int train_give_up(struct train *train, int status, const struct error *why)
{
	train->reason = *why;
	return output_failure(status, why);
}

/* Sets up a run for a validated job, and releases it. */
#include "cmd/train/train_setup.h"

#include <stdio.h>
#include <stdlib.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/network_flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/variables.h"
#include "cmd/train/attempt/detach.h"
#include "cmd/train/elastic/elastic.h"
#include "cmd/train/inputs/train_snapshot.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/metrics/metrics.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/notify.h"
#include "lib/ssh/ssh.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"
#include "runtime/job/conflicts.h"

static void print_detached(const struct train_flags *flags, const char *run_dir)
{
	SCOPED_JSON struct json *json = json_object_new();

	json_add_text(json, "run_dir", run_dir);
	if (flags->common.json)
		output_json(json);
	else
		printf("%s\n", run_dir);
	log_info("the run has started in the background; to watch it: dstrain attach %s; to stop "
		 "it: dstrain stop %s",
		 shell_path(run_dir).text, shell_path(run_dir).text);
}

bool train_detach(const struct train_flags *flags, int *status)
{
	struct error err;
	SCOPED_FREE char *run_dir = NULL;
	int left;

	if (!flags->detach || flags->dry_run)
		return false;
	left = detach_fork(status, &run_dir, &err);
	if (left < 0)
		*status = output_failure(EXIT_FAILED, &err);
	else if (left > 0 && run_dir)
		print_detached(flags, run_dir);
	return left != 0;
}

int train_hosts(struct train *train, const char *fallback, struct error *err)
{
	const char *spec = train->flags->job.hosts ? train->flags->job.hosts : fallback;

	train->subset = (struct train_subset){ .load = train->load,
					       .hosts = &train->hosts,
					       .elastic = train->flags->job.ranks };
	if (variables_resolve(&train->variables, train->load, err) < 0 ||
	    network_flags_hosts(&train->hosts, spec, err) < 0)
		return -1;
	network_flags_keep_numbers(&train->hosts, train->rundir.path, train->load->job.plan.links);
	variables_warn(train->load, &train->hosts);
	if (train->flags->detach)
		ssh_warn_forwarded(&train->hosts);
	if (train->flags->orphans_s > 0 && !train->flags->job.ranks)
		return error_set(err, "--orphans requires an elastic run; add --ranks 1..%zu",
				 hosts_slots(&train->hosts));
	if (job_continues(&train->load->job) && !train->flags->job.ranks)
		return error_set(err,
				 "on_failure=continue requires an elastic run; add --ranks 1..%zu",
				 hosts_slots(&train->hosts));
	if ((train->flags->unattended &&
	     conflicts_check(&train->load->job, FEATURE(UNATTENDED), err) < 0) ||
	    (!train->flags->job.ranks &&
	     job_load_fits(train->load, hosts_slots(&train->hosts), err) < 0) ||
	    train_plan_open(train, err) < 0 ||
	    train_subset_open(&train->subset, train->flags->job.hosts, err) < 0)
		return -1;
	return train->flags->job.ranks ? elastic_open(train, err) : 0;
}

void train_release(struct train *train)
{
	stores_release(&train->stores);
	control_server_close(train->server, NULL);
	metrics_close(train->metrics, NULL);
	elastic_free(train->elastic); /* it has the hosts */
	train_subset_release(&train->subset);
	hosts_release(&train->hosts);
	provision_files_release(&train->files);
	program_inputs_release(&train->program_inputs);
	inputs_release(&train->inputs);
	input_history_release(&train->history);
	json_free(train->census);
	json_free(train->owners);
	opt_texts_release(&train->variables);
	train_snapshot_release(&train->snapshot, json_get_count(train->result, "exit_status",
								EXIT_DONE) == EXIT_FAILED);
	rundir_release(&train->rundir);
	train_plan_release(train);
	train_advice_release(&train->advice);
	progress_totals_release(&train->totals);
	manifest_release(&train->restore);
	free(train->restore_dir);
	terminal_flush(); /* the command writes to the same terminal */
	if (train->result && train->flags->notify)
		notify(train->flags->notify, train->result);
	json_free(train->result);
	*train = (struct train){ 0 };
}

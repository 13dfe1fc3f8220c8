/* dstrain run: trains the model of a recipe or a PyTorch script. */
#include <string.h>

#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "cmd/train/drive.h"
#include "cmd/train/dry_run.h"
#include "cmd/train/inputs/train_census.h"
#include "cmd/train/inputs/train_inputs.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "cmd/train/state/train_files.h"
#include "cmd/train/train_setup.h"
#include "cmd/unattended/follow.h"
#include "cmd/unattended/handover.h"
#include "lib/base/error.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "runtime/data/core/data.h"

/* Prints a plan only if the links and the model are known. */
static int dry_run(struct train *train)
{
	bool has_links = train->plan.source != NETWORK_PROBE ||
			 (train_plan_reuse(train) &&
			  (train->load->job.data.entry || train->plan.is_optional));
	bool known = has_links && !job_data_on_hosts(&train->load->job);
	int status = known ? train_plan_choose(train) : EXIT_DONE;
	struct error err;

	if (status == EXIT_DONE && train_files_admit(train, NULL, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (status == EXIT_DONE)
		train_dry_run(train);
	return status;
}

static int run_start(struct train *train)
{
	const struct job_params *params = &train->load->job.params;
	const struct train_flags *flags = train->flags;
	const struct data_format *format = PART_AS(&train->load->job.data, struct data_format);
	bool prepared = format && format->store; /* the model needs the result of train_files */
	struct inputs_env env;
	struct error err;

	if (train_hosts(train, params->hosts, &err) < 0 || train_plan_prepare(train, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (!prepared && !job_load_has_model(train->load, hosts_slots(&train->hosts)))
		return EXIT_USAGE;
	if (train_files(train, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	train->load->small_data = flags->dry_run && train_inputs_are_small(&train->inputs);
	if ((prepared || train->load->small_data) &&
	    !job_load_has_model(train->load, hosts_slots(&train->hosts)))
		return EXIT_USAGE;
	if (flags->dry_run)
		return dry_run(train);
	env = train_files_env(train);
	if (train_census_open(&env, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (train->load->census && !job_load_has_model(train->load, hosts_slots(&train->hosts)))
		return EXIT_USAGE;
	if (rundir_create(&train->rundir, flags->run_dir, params->name, &err) < 0 ||
	    train_record(train, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	return train_launch(train);
}

/* Commas are valid in some values, so the hint requires a problem that quotes the value. */
static void suggest_sweep(const struct opt_texts *set, const struct problems *problems)
{
	for (size_t i = 0; i < set->count; i++) {
		const char *equals = strchr(set->values[i], '=');

		if (equals && equals[1] != ',' && strchr(equals, ',') &&
		    strstr(buf_text(&problems->text), equals + 1)) {
			log_info("to train once with each value, use `dstrain sweep`; if the key "
				 "takes a list, write it as [A,B]");
			return;
		}
	}
}

static int run_main(const struct flags *common)
{
	const struct train_flags *flags = FLAGS_AS(common, struct train_flags);
	struct job_load load = { .allocated = true };
	struct train_flags own = *flags;
	struct train train = { .flags = &own, .load = &load };
	struct follow follow = { 0 };
	int status;

	if (train_detach(flags, &status))
		return status;
	stop_install(flags->detach);
	handover_enable(&train, &own, NULL);
	status = EXIT_USAGE;
	if (job_load_operands(&load, common, &flags->job) == 0)
		status = run_start(&train);
	job_load_report(&load);
	suggest_sweep(&flags->job.set, &load.problems);
	status = follow_train(&follow, &train, status);
	train_release(&train);
	job_load_release(&load);
	return resume_again(&follow, flags, status);
}

#define TO(field) offsetof(struct train_flags, field)

static const struct flag run_flag_table[] = {
	{ FLAG_HOSTS(TO(job.hosts)) },
	{ FLAG_RANKS(TO(job.ranks)) },
	{ FLAG_PATIENCE(TO(patience_s)) },
	{ FLAG_ORPHANS(TO(orphans_s)) },
	{ { "launch", OPT_BOOL, TO(job.launch), "no",
	    "only start the program after --, as torchrun does; dstrain does not synchronise it" },
	  .takes_command = true },
	{ FLAG_SET(TO(job.set)) },
	{ FLAG_SYNC(TO(job.set)) },
	{ FLAG_COMPRESS(TO(job.set)) },
	{ FLAG_ENV(TO(job.env)) },
	{ FLAG_AUTO(TO(job.adapts)) },
	{ FLAG_EMULATE(TO(job.emulate)) },
	{ FLAG_RUN_DIR(TO(run_dir)) },
	{ FLAG_LINKS(TO(job.links)) },
	{ FLAG_FANOUT(TO(fanout)) },
	{ FLAG_DRY_RUN(TO(dry_run)) },
	{ FLAG_GRACE(TO(grace_s)) },
	{ FLAG_DETACH(TO(detach)) },
	{ FLAG_UNATTENDED(TO(unattended)) },
	{ FLAG_NOTIFY(TO(notify)) },
	{ FLAG_ALERT(TO(alert)) },
	{ FLAG_ALERT_AFTER(TO(alert_s)) },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item run_examples[] = {
	{ "run recipe.yaml -H hosts.yaml --sync ds_sync", "Train in groups that avoid slow links" },
	{ "run recipe.yaml -H hosts.yaml --auto",
	  "Let dstrain choose the strategy and compression" },
	{ "run recipe.yaml --set train.epochs=20",
	  "Train on this machine, overriding a recipe key" },
	{ "run recipe.yaml -H node1:4,node2:4", "Train on two SSH hosts with four workers each" },
	{ "run recipe.yaml -H hosts.yaml --ranks 2..8", "Keep training when hosts fail" },
	{ "run -H hosts.yaml --auto -- python train.py",
	  "Run a PyTorch script with automatic settings" },
	{ "run --launch -H local:4 -- python train.py",
	  "Launch any program, without dstrain's strategies" },
	{ 0 },
};

const struct command run_command = {
	.name = "run",
	.operands = "RECIPE",
	.least = 1,
	.most = 1,
	.command_usage = "[RECIPE] [FLAGS] -- COMMAND_LINE",
	.command_suffices = true,
	.operand_kind = OPERAND_FILE,
	.flags = run_flag_table,
	.flags_size = sizeof(struct train_flags),
	.summary = "Train a model from a recipe or a PyTorch script",
	.details = "Copies dstrain and the data to the hosts, measures the network if needed, and "
		   "starts one worker per slot. The model, metrics and logs are written to the run "
		   "directory.\n"
		   "COMMAND_LINE starts one rank of a PyTorch script that works with torchrun. "
		   "dstrain exchanges its gradients with the strategy and compression of the flags "
		   "or of RECIPE.\n"
		   "Ctrl-C finishes the current step, saves a checkpoint and exits. A second "
		   "Ctrl-C within a second aborts. A script is asked to exit instead.",
	.examples = run_examples,
	.manual = "dstrain-run",
	.run = run_main,
};

/* dstrain run: trains the model of a recipe. */
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/train/job_load.h"
#include "cmd/train/train.h"
#include "lib/base/error.h"
#include "lib/system/stop.h"

/* Prints a plan only if the links are known. */
static int dry_run(struct train *train)
{
	int status = train->plan.source == TRAIN_LINKS_PROBE ? EXIT_DONE : train_plan_choose(train);

	if (status == EXIT_DONE)
		train_dry_run(train);
	return status;
}

static int run_start(struct train *train)
{
	const struct job_params *params = &train->load->job.params;
	const struct flags *flags = train->flags;
	struct error err;

	if (train_hosts(train, params->hosts, &err) < 0 || train_plan_prepare(train, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (!job_load_has_model(train->load, hosts_slots(&train->hosts)))
		return EXIT_USAGE;
	if (train_files(train, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (flags->dry_run)
		return dry_run(train);
	if (rundir_create(&train->rundir, flags->run_dir, params->name, &err) < 0 ||
	    train_record(train, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	return train_launch(train);
}

static int run_main(const struct flags *flags)
{
	struct job_load load = { .allocated = true };
	struct train train = { .flags = flags, .load = &load };
	int status;

	if (train_detach(flags, &status))
		return status;
	stop_install(flags->detach);
	status = EXIT_USAGE;
	if ((flags->launch ? job_load_command(&load, flags)
			   : job_load(&load, flags->operands[0], flags)) == 0)
		status = run_start(&train);
	job_load_report(&load);
	train_release(&train);
	job_load_release(&load);
	return status;
}

const struct command run_command = {
	.name = "run",
	.operands = "RECIPE",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = FLAG_HOSTS | FLAG_RANKS | FLAG_EMULATE | FLAG_SET | FLAG_LINKS | FLAG_RUN_DIR |
		 FLAG_FANOUT | FLAG_DRY_RUN | FLAG_JSON | FLAG_GRACE | FLAG_DETACH | FLAG_LAUNCH |
		 FLAG_NOTIFY,
	.summary = "Train the model of a recipe",
	.details =
		"Copies itself and the data to hosts that lack them, measures the links between "
		"them if the recipe leaves a choice to the plan, starts a worker per slot, trains, "
		"and writes model, metrics and logs to the run directory. Ctrl-C finishes the "
		"step, saves a checkpoint and ends; a second one within a second aborts. With "
		"--launch, workers only run a program of your own, as in `dstrain run --launch -H "
		"local:4 -- python train.py`.",
	.run = run_main,
};

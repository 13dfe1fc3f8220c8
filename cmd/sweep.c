/* dstrain sweep: a run for each combination of values, one after the other. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/sweep/adanet.h"
#include "cmd/sweep/comparison.h"
#include "cmd/sweep/mixture.h"
#include "cmd/sweep/sweep_grid.h"
#include "cmd/sweep/sweep_run.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/grid.h"
#include "lib/config/recipe.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "lib/system/terminal.h"
#include "runtime/job/job.h"

/* Defaults of --lambda and --beta, as in the table of flags. */
#define LAMBDA 0.001
#define BETA   0.0001

/* Notes whether a table has the key, and whether its values may contain commas. */
static void look_for(const struct opt *options, const char *key, bool *found, bool *commas)
{
	const struct opt *row = recipe_option(options, key);

	if (!row)
		return;
	*found = true;
	*commas |= row->type == OPT_TEXT || row->type == OPT_PATH || row->type == OPT_TEXTS ||
		   row->type == OPT_PATHS || row->type == OPT_COUNTS;
}

/* True for an item of a list of mappings, such as a layer, whose options no section has. */
static bool is_within_list(const char *key)
{
	for (const char *dot = strchr(key, '.'); dot; dot = strchr(dot + 1, '.'))
		if (isdigit((unsigned char)dot[1]))
			return true;
	return false;
}

/* True for the key of a number, choice or name, in which a comma has no meaning; and for an unknown
 * one, which is an error later. */
static bool is_separable(const char *key)
{
	bool found = false, commas = false;

	for (const struct job_section *s = job_sections; s->prefix; s++) {
		size_t skip = strlen(s->prefix);
		const char *rest;

		if (s->registry && strcmp(key, s->prefix) == 0)
			found = true; /* "sync" is short for "sync.strategy" */
		if (strncmp(key, s->prefix, skip) != 0 || (skip && key[skip] != '.'))
			continue;
		rest = key + skip + (skip > 0);
		found |= s->registry && strcmp(rest, s->key) == 0;
		look_for(s->options, rest, &found, &commas);
		for (size_t i = 0; s->registry && s->registry->entries[i]; i++)
			look_for(s->registry->entries[i]->options, rest, &found, &commas);
	}
	return found ? !commas : !is_within_list(key);
}

static int read_grid(struct sweep *sweep, const struct sweep_flags *flags, struct error *err)
{
	for (size_t i = 0; i < flags->train.job.set.count; i++) {
		const char *assignment = flags->train.job.set.values[i];
		SCOPED_FREE char *key = xstrndup(assignment, strcspn(assignment, "="));

		if (grid_add(&sweep->grid, assignment, is_separable(key), err) < 0)
			return -1;
	}
	if (grid_count(&sweep->grid) < 2 && !flags->adanet)
		return error_set(err, "nothing to sweep; give a key several values, as in --set "
				      "train.optimizer.lr=0.1,0.03; put list and string values in "
				      "brackets: --set model.hidden=[64],[64,32]");
	if (grid_count(&sweep->grid) > COMPARISON_RUNS)
		return error_set(err, "the sweep has more than %d combinations; use fewer values",
				 COMPARISON_RUNS);
	return 0;
}

static int print_results(const struct sweep *sweep, const struct sweep_flags *flags)
{
	const struct flags *common = &flags->train.common;
	SCOPED_FREE char *dir = path_parent(sweep->runs[0].dir);
	bool suggests = !common->json && !common->quiet && !stop_signal();
	const struct comparison_format format = { flags->sort, .json = common->json,
						  .sweep = suggests ? dir : NULL };
	SCOPED_FREE const char **dirs = xcalloc(sweep->count, sizeof(*dirs));
	size_t count = 0;
	struct error err;

	for (size_t i = 0; i < sweep->count; i++) {
		if (!flags->train.allow_changes &&
		    sweep_run_check_recorded(&sweep->runs[i], &err) < 0)
			return output_failure(EXIT_FAILED, &err);
		if (run_file_exists(sweep->runs[i].dir, RUNDIR_RECIPE))
			dirs[count++] = sweep->runs[i].dir;
	}
	if (count && suggests && isatty(STDOUT_FILENO))
		putchar('\n');
	return count ? comparison_print(dirs, count, &format) : EXIT_DONE;
}

static int compare_runs(struct sweep *sweep, const struct sweep_flags *flags)
{
	int status = sweep_open(sweep, &flags->train), printed;
	struct error err;

	if (status != EXIT_DONE)
		return status;
	if (flags->train.dry_run) {
		sweep_print_runs(sweep, flags->train.common.json);
		return EXIT_DONE;
	}
	if (sweep_snapshots_prepare(sweep->runs, sweep->count, flags->train.allow_changes, &err) <
	    0)
		return output_failure(EXIT_FAILED, &err);
	stop_install(false);
	terminal_unblock();
	status = sweep_train(sweep, flags);
	printed = print_results(sweep, flags);
	if (stop_signal())
		log_info("run the same command again to continue the sweep");
	return status == EXIT_DONE ? printed : status;
}

static int check_flags(const struct sweep_flags *flags, struct error *err)
{
	if (flags->train.job.ranks && !flags->parallel)
		return error_set(err, "--ranks requires --parallel; a sequential sweep gives every "
				      "run all the hosts");
	if (!flags->adanet && (flags->lambda != LAMBDA || flags->beta != BETA))
		return error_set(err, "--lambda and --beta require --adanet");
	if (flags->adanet && flags->sort)
		return error_set(err,
				 "--sort does not apply to --adanet, which lists the candidates "
				 "by iteration");
	if (flags->adanet && flags->train.allow_changes)
		return error_set(err, "--allow-changes does not apply to --adanet, whose members "
				      "need the same data; choose another --run-dir");
	return 0;
}

static int sweep_main(const struct flags *common)
{
	const struct sweep_flags *flags = FLAGS_AS(common, struct sweep_flags);
	SCOPED(sweep_release) struct sweep sweep = { 0 };
	struct error err;

	if (check_flags(flags, &err) < 0 || read_grid(&sweep, flags, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	return flags->adanet ? adanet_search(&sweep.grid, flags) : compare_runs(&sweep, flags);
}

#define TO(field) offsetof(struct sweep_flags, field)

static const struct flag sweep_flag_table[] = {
	{ FLAG_HOSTS(TO(train.job.hosts)) },
	{ FLAG_RANKS(TO(train.job.ranks)) },
	{ FLAG_SET(TO(train.job.set)) },
	{ FLAG_SYNC(TO(train.job.set)) },
	{ FLAG_COMPRESS(TO(train.job.set)) },
	{ FLAG_ENV(TO(train.job.env)) },
	{ FLAG_AUTO(TO(train.job.adapts)) },
	{ FLAG_ALLOW_CHANGES(TO(train.allow_changes)) },
	{ FLAG_EMULATE(TO(train.job.emulate)) },
	{ FLAG_RUN_DIR(TO(train.run_dir)) },
	{ FLAG_LINKS(TO(train.job.links)) },
	{ FLAG_DRY_RUN(TO(train.dry_run)) },
	{ FLAG_SORT(TO(sort)) },
	{ { "parallel", OPT_BOOL, TO(parallel), "no",
	    "train the runs concurrently, using `dstrain queue`" } },
	{ { "adanet", OPT_COUNT, TO(adanet), "0",
	    "grow an ensemble of up to COUNT models with AdaNet", .max = MIXTURE_MEMBERS },
	  "COUNT" },
	{ { "lambda", OPT_REAL, TO(lambda), "0.001", "AdaNet's penalty on the depth of a member",
	    .max = 1e6 },
	  "NUMBER" },
	{ { "beta", OPT_REAL, TO(beta), "0.0001", "AdaNet's L1 penalty on the mixture weights",
	    .max = 1e6 },
	  "NUMBER" },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item sweep_examples[] = {
	{ "sweep recipe.yaml --set train.optimizer.lr=0.1,0.03 --set train.batch=64,256",
	  "Try two learning rates with two batch sizes" },
	{ "sweep recipe.yaml --set 'model.hidden=[64],[64,32]'",
	  "Put values that are lists in brackets" },
	{ "sweep recipe.yaml --adanet 5 --parallel", "Grow an ensemble of up to five networks" },
	{ 0 },
};

const struct command sweep_command = {
	.name = "sweep",
	.operands = "RECIPE",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = sweep_flag_table,
	.flags_size = sizeof(struct sweep_flags),
	.summary = "Train every combination of hyperparameter values",
	.details = "Each --set can list several values, separated by commas. The runs train one at "
		   "a time on all hosts, or share the hosts with --parallel. They are stored under "
		   "runs/NAME-sweep or --run-dir, and compared in a table at the end.\n"
		   "Repeating the command trains only the unfinished runs. Changed input files are "
		   "an error unless you pass --allow-changes.",
	.examples = sweep_examples,
	.manual = "dstrain-sweep",
	.run = sweep_main,
};

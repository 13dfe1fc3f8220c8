/* One launch of a run's workers. */
#include "cmd/train/attempt/attempt.h"

#include <math.h>
#include <stdlib.h>
#include <unistd.h>

#include "cmd/cli/train_flags.h"
#include "cmd/planning/workload.h"
#include "cmd/recipe/advice.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "cmd/train/attempt/command.h"
#include "cmd/train/attempt/detach.h"
#include "cmd/train/attempt/train_privacy.h"
#include "cmd/train/plan/replans.h"
#include "cmd/train/plan/train_diagram.h"
#include "cmd/train/plan/train_layout.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/config/opt.h"
#include "lib/elastic/members.h"
#include "lib/metrics/metrics.h"
#include "lib/orchestrator/rescue.h"
#include "lib/protocol/control.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/layout.h"
#include "lib/system/backlog.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "lib/system/terminal.h"
#include "runtime/job/feedback.h"
#include "runtime/job/job_network.h"
#include "runtime/job/job_private.h"
#include "runtime/job/share_rule.h"
#include "runtime/transport/transport.h"

/* True if progress is a line on the terminal that is rewritten. */
static bool shows_live(const struct train_flags *flags)
{
	return !flags->common.quiet && !flags->common.verbose && !flags->detach &&
	       terminal_rewrites(STDERR_FILENO);
}

/* Returns a census with an entry for each personalised model, named as for `eval --host`. */
static const struct json *list_owners(struct train *train)
{
	struct json *owners = json_object_new();

	for (size_t i = 0; i < train->hosts.count; i++) {
		const struct host *host = &train->hosts.entries[i];
		const struct json *known = json_get(json_get(train->census, "hosts"), host->name);

		for (size_t slot = 0; slot < host->slots; slot++) {
			SCOPED_FREE char *name = host->slots == 1
							 ? xstrdup(host->name)
							 : xasprintf("%s/%zu", host->name, slot);
			struct json *owner = json_add_object(owners, name);

			json_add_count(owner, "ranks", 1);
			if (known && host->slots == 1)
				json_copy_member(owner, known, "train");
		}
	}
	json_free(train->owners);
	train->owners = json_object_new();
	json_add(train->owners, "hosts", owners);
	return train->owners;
}

static struct progress *open_progress(struct train *train, uint64_t step, struct error *err)
{
	const struct train_flags *flags = train->flags;
	const struct job_params *params = &train->load->job.params;
	SCOPED(opt_texts_release) struct opt_texts names = train_rank_hosts(train);
	struct metrics_env metrics = { .dir = train->rundir.path,
				       .name = params->name,
				       .recipe = &train->load->resolved,
				       .start_step = step };
	struct progress_env env = {
		.rundir = &train->rundir,
		.world = (uint32_t)hosts_slots(&train->hosts),
		.most = train->elastic ? (uint32_t)members_most(&train->pool->members) : 0,
		.hosts = (const char *const *)names.values,
		.census =
			job_selects_tensors(&train->load->job) ? list_owners(train) : train->census,
		.live = shows_live(flags),
		.quiet = flags->common.quiet,
		.unprotected = !train_is_private(train),
		.epsilon = train_counts_rounds(train) ? train_privacy_epsilon : NULL,
		.epsilon_arg = train,
		.test_changed = train->history.count > 0 &&
				inputs_test_differs(&train->history.versions[0], &train->inputs),
		.validates = params->best != BEST_NONE,
		.restarted = train->totals.steps > 0,
		.start_step = step,
		.elapsed_s = train->restore.elapsed_s
	};

	if (job_method(&train->load->job)->joins_tables)
		env.census = NULL; /* the hosts have no scores of their own */
	command_adjust_progress(train, &env);
	train_plan_record_network(train);
	env.plan = train_plan_prediction(train);
	if (train->restore.best.by == (uint32_t)params->best)
		env.best = train->restore.best;
	metrics_close(train->metrics, NULL); /* an earlier attempt's */
	env.metrics = train->metrics = metrics_open(&params->metrics, &metrics, err);
	if (!env.metrics)
		return NULL;
	train->plan.planner->watch(train, &env);
	return progress_open(&env);
}

/* The paths of a recipe may resolve differently on the host that has adopted it. */
static void digest_recipe(struct collect *collect, const struct train *train)
{
	SCOPED_BUF struct buf recipe = { 0 };

	if (roles[train->role].records ||
	    file_read(&recipe, train->load->path, SIZE_MAX, IGNORE_ERROR) < 0)
		settings_print(&train->load->resolved, &recipe);
	digest_bytes(collect->likeness.recipe_digest, recipe.data, recipe.length);
}

struct collect attempt_collect(const struct train *train)
{
	const struct job_params *params = &train->load->job.params;
	struct collect collect = { .dir = rundir_file(&train->rundir, RUNDIR_CHECKPOINTS),
				   .keep = params->checkpoint_keep,
				   .last_step = train->restore_dir ? train->restore.step
								   : train->saved_step };

	collect.likeness.seed = params->seed;
	collect.likeness.is_private = train_is_private(train);
	collect.likeness.world = (uint32_t)hosts_slots(&train->hosts);
	digest_recipe(&collect, train);
	collect.likeness.decisions = train_plan_decisions(train, true);
	return collect;
}

/* Logs the choice that the ranks have made from the same inputs. */
static void log_aggregation(const struct train *train, const struct progress *progress)
{
	const struct rank_plan *rank_plan = &train->plan.rank_plan;
	struct workload_env env = { .load = train->load,
				    .links = rank_plan->world ? &rank_plan->links : NULL,
				    .host_of = rank_plan->host_of,
				    .world = train_layout_world(train) };
	size_t count = train->plan.result.count;
	SCOPED_FREE char *why = NULL;

	if (!progress)
		return;
	/* The totals include private tensors. Rank 0 logs the choice in any case. */
	if (count == 0 && train->load->job.sync_params.only.count == 0)
		count = progress_totals(progress).parameters;
	why = planning_explain_aggregation(&env, train_plan_chosen(train), count);
	if (why)
		log_info("aggregation: %s", why);
}

/* Ranks can be far ahead of their reports. All planned rounds therefore count, unless the attempt
 * ends in order. */
static int reserve_privacy(void *arg, struct error *err)
{
	struct attempt *attempt = arg;
	uint64_t steps = attempt_totals(attempt).steps;

	attempt->reserved = train_privacy_epsilon(attempt->train, steps);
	log_info("privacy: epsilon will be %.3g at step %llu", attempt->reserved,
		 (unsigned long long)steps);
	return train_privacy_record(attempt->train, steps, err);
}

static void begun(void *arg)
{
	struct attempt *attempt = arg;
	struct train *train = attempt->train;
	SCOPED_FREE char *log = rundir_file(&train->rundir, RUNDIR_LOG);
	struct error err;

	backlog_begin();
	log_aggregation(train, attempt->launched.supervise.progress);
	if (roles[train->role].records && rundir_sync(&train->rundir, &err) < 0)
		log_warn("%s", err.text);
	if (train->flags->detach && !train->begun) {
		control_server_end_log(train->server);
		detach_begun(train->rundir.path, log);
	}
	command_record_start(train);
	train->begun = true;
}

/* Keeps results of fault injection from being taken for those of the real network and hosts. */
static void log_faults(const struct train *train)
{
	SCOPED_BUF struct buf what = { 0 };

	fault_describe(&train->load->job.fault, &what);
	if (what.length)
		log_warn("fault injection is enabled: %s", buf_text(&what));
}

static void log_compression(const struct planning *plan)
{
	if (plan->compression && plan->warns)
		log_warn("%s", plan->compression);
	else if (plan->compression)
		log_info("%s", plan->compression);
}

/* Logs the options that the ranks will derive from the links. */
static void log_derived(const struct train *train)
{
	const struct job *job = &train->load->job;
	struct compress_network network = job_network(
		job, &train->plan.rank_plan, train_layout_world(train), train->plan.result.count);
	SCOPED_BUF struct buf text = { 0 }, graph = { 0 };

	if (train->plan.pending || !job_kind(job)->synchronises)
		return;
	if (network.count || !network.links)
		job_network_describe_sync(&job->sync, &network, &graph);
	if (graph.length > 0)
		log_info("%s", buf_text(&graph));
	job_network_describe(job, &network, &text);
	if (text.length > 0)
		log_info("%s", buf_text(&text));
}

static void log_unused_shares(const struct train *train)
{
	const struct job *job = &train->load->job;
	SCOPED_FREE char *shares = hosts_shares(&train->hosts);

	if (shares && !job_adopts(job))
		log_warn("the hosts' shares apply only to unchanged scripts%s",
			 job_kind(job)->divides_batch ? "; use train.share=measured" : "");
	else if (shares && !job_takes_shares(job) && job->params.share != SHARE_EQUAL)
		log_warn("the hosts' shares have no effect, because they need bsp or --auto");
}

static void log_choices(const struct train *train)
{
	SCOPED_FREE char *layout = train_layout_describe(train);

	if (!train->plan.pending && !train->plan.planner->decisions)
		train_diagram_show(train, NULL, DIAGRAM_ALL);
	if (layout)
		log_info("layout: %s", layout);
	if (train->plan.result.why)
		log_info("plan: %s", train->plan.result.why);
	log_derived(train);
	if (train->begun) /* it continues with other hosts */
		return;
	log_compression(&train->plan.result);
	log_faults(train);
	log_unused_shares(train);
	job_load_advise(train->load, hosts_slots(&train->hosts));
}

/* The recipe of the workers can differ from the recorded one. */
static void print_recipe(const struct train *train, struct buf *out)
{
	SCOPED(settings_release) struct settings recipe = settings_clone(&train->load->resolved);

	train_subset_recipe(&train->subset, &recipe);
	train->plan.planner->recipe(train, &recipe);
	settings_print(&recipe, out);
}

static void put_settled(const struct train *train, struct buf *out)
{
	SCOPED_BUF struct buf recipe = { 0 }, plan = { 0 }, payload = { 0 };

	print_recipe(train, &recipe);
	if (train->plan.rank_plan.world)
		rank_plan_print(&train->plan.rank_plan, &plan);
	wire_put_text(&payload, buf_text(&recipe));
	wire_put_text(&payload, buf_text(&plan));
	control_put(out, CONTROL_SETTLED, 0, payload.data, payload.length);
}

static int complete_plan(struct attempt *attempt, struct buf *answer, struct error *err)
{
	struct train *train = attempt->train;

	if (train_plan_complete(train, err) < 0)
		return -1;
	train_diagram_show(train, NULL, DIAGRAM_ALL);
	if (train->plan.result.why)
		log_info("plan: %s", train->plan.result.why);
	log_derived(train);
	log_compression(&train->plan.result);
	digest_recipe(&attempt->collect, train);
	progress_plan(attempt->launched.supervise.progress, train_plan_prediction(train));
	put_settled(train, answer);
	return 0;
}

/* The outline is not kept: a script that is started again may build another model. */
static int outlined(void *arg, const char *outline, struct buf *answer, struct error *err)
{
	struct attempt *attempt = arg;
	struct job_load *load = attempt->train->load;
	int status;

	load->outline = xstrdup(outline);
	status = job_load_check_outline(load, err);
	if (status == 0 && attempt->train->plan.pending)
		status = complete_plan(attempt, answer, err);
	free(TAKE(load->outline));
	return status;
}

static int take_replan(void *arg, const struct json *message, struct error *err)
{
	struct attempt *attempt = arg;
	struct supervise *supervise = &attempt->launched.supervise;

	if (replans_add(attempt->train, message, supervise->steps_before, err) < 0)
		return -1;
	progress_plan(supervise->progress, train_plan_prediction(attempt->train));
	return 0;
}

void attempt_refresh(struct attempt *attempt)
{
	json_free(attempt->collect.likeness.decisions);
	attempt->collect.likeness.decisions = train_plan_decisions(attempt->train, true);
	digest_recipe(&attempt->collect, attempt->train);
}

/* Remaining time limit: a resumed run has used some of it. */
static double seconds_left(const struct train *train)
{
	double limit = train->load->job.params.seconds;

	return limit > 0 ? fmax(limit - train->restore.elapsed_s, 1e-3) : limit;
}

static struct launch new_launch(struct attempt *attempt, struct train *train)
{
	const struct job *job = &train->load->job;

	return (struct launch){
		.hosts = &train->hosts,
		.files = &train->files,
		.rundir = &train->rundir,
		.recipe = buf_text(&attempt->recipe),
		.plan = buf_text(&attempt->plan),
		.threads = PART_AS(&train->load->job.transport, struct transport)->threads,
		.resumes = train->load->recorded,
		.outputs = train->outputs,
		.fanout = train->flags->fanout,
		.supervise = { .programs = attempt->programs.command ? &attempt->programs : NULL,
			       .collect = &attempt->collect,
			       .server = train->server,
			       .stores = train_uses_stores(train) ? &train->stores : NULL,
			       .restore_dir = train->restore_dir,
			       .restore = train->restore.step ? &train->restore : NULL,
			       .personal = job_selects_tensors(job),
			       .seconds = seconds_left(train),
			       .save_s = train->load->job.params.checkpoint_every.seconds,
			       .max_interval_s = job->params.max_interval_s,
			       .timer = train->timer,
			       .grace_s = train->flags->grace_s,
			       .script = { .has_stacks = job_kind(job)->runs_python,
					   .stall_s = job->params.stall_s },
			       .decided = job_kind(job)->synchronises ? take_replan : NULL,
			       .decided_arg = attempt,
			       .begun = begun,
			       .admit = train_counts_rounds(train) ? reserve_privacy : NULL,
			       .begun_arg = attempt },
	};
}

void attempt_prepare(struct attempt *attempt, struct train *train)
{
	attempt->train = train;
	attempt->programs = (struct programs){ .command = train->load->command,
					       .rundir = &train->rundir,
					       .live = shows_live(train->flags),
					       .quiet = train->flags->common.quiet };
	print_recipe(train, &attempt->recipe);
	if (train->plan.rank_plan.world)
		rank_plan_print(&train->plan.rank_plan, &attempt->plan);
	else if (train->plan.pending)
		buf_addf(&attempt->plan, CONTROL_PLAN_PENDING);
	attempt->launched = new_launch(attempt, train);
	command_adjust_launch(train, &attempt->launched);
	if (train->plan.planner->launch)
		train->plan.planner->launch(train, attempt);
}

int attempt_provision(struct attempt *attempt)
{
	attempt->collect = attempt_collect(attempt->train);
	attempt->end = launch_provision(&attempt->launched, &attempt->err);
	return attempt->end == SUPERVISE_DONE ? 0 : -1;
}

int attempt_run(struct attempt *attempt)
{
	struct supervise *supervise = &attempt->launched.supervise;
	struct train *train = attempt->train;
	const struct job_kind *kind = job_kind(&train->load->job);

	train_privacy_restart(train);
	attempt->collect = attempt_collect(train);
	collect_remove_stale(&attempt->collect);
	if (kind->synchronises) {
		supervise->progress = open_progress(
			train, train->restore.step + supervise->steps_before, &attempt->err);
		if (!supervise->progress)
			return -1;
	}
	command_watch(train, &attempt->programs, supervise->progress);
	if (kind->synchronises && !kind->model_is_known) {
		supervise->outlined = outlined;
		supervise->outlined_arg = attempt;
	}
	supervise->alerts = &train->alerts;
	if (roles[train->role].reports || train->begun) {
		command_log_restart(train);
		log_choices(train);
	}
	attempt->end = launch(&attempt->launched, &attempt->err);
	train->timer = supervise->timer;
	if (attempt->collect.store)
		train->stores.has_lost = attempt->end == SUPERVISE_LOST;
	if (attempt->collect.store && train->stores.has_lost) /* that host may have the only copy */
		attempt->collect.last_step = rundir_last_step(train->rundir.path);
	if (train_counts_rounds(train) &&
	    (attempt->end == SUPERVISE_DONE || attempt->end == SUPERVISE_STOPPED)) {
		attempt->reserved = 0;
		train_privacy_record(train, attempt_totals(attempt).step, IGNORE_ERROR);
	}
	return 0;
}

struct progress_totals attempt_totals(const struct attempt *attempt)
{
	const struct supervise *supervise = &attempt->launched.supervise;
	struct progress_totals totals = attempt->train->totals;

	if (!supervise->progress && job_kind(&attempt->train->load->job)->synchronises) {
		totals.here_s = 0; /* no worker was started */
		totals.command = attempt->programs.command;
		return totals;
	}
	totals = supervise->programs ? programs_totals(&attempt->programs)
				     : progress_totals(supervise->progress);
	totals.epsilon = fmax(totals.epsilon, attempt->reserved);
	return totals;
}

bool attempt_is_replicated(const struct train *train)
{
	return feedback_is_replicated(&train->load->job) || train_plan_is_plain(train);
}

/* Ranks of asynchronous strategies only estimate the global step. The last step is always left to
 * do, because training ends with it. */
uint64_t attempt_kept_step(const struct train *train)
{
	const struct progress_totals *totals = &train->totals;
	uint64_t step = survivors_step(&train->survivors, NULL);

	if (step == 0 || !job_strategy(&train->load->job)->async)
		return step;
	if (totals->here_s == 0 && step < train->saved_step) /* adopted, but cut off long before */
		return 0;
	step = step > totals->step ? step : totals->step;
	return totals->steps && step >= totals->steps ? totals->steps - 1 : step;
}

void attempt_save(struct train *train, bool failed)
{
	uint64_t step = attempt_kept_step(train);
	SCOPED(collect_release) struct collect collect = attempt_collect(train);
	const struct rescue rescue = {
		&train->survivors,	&collect, train->server, attempt_is_replicated(train), step,
		train->totals.elapsed_s
	};
	struct error err;

	if (step <= train->saved_step)
		return;
	collect.likeness.best = train->totals.best;
	log_info("saving the weights of step %llu", (unsigned long long)step);
	while (stop_take()) /* only a further signal cancels this */
		;
	collect.keep += failed; /* this state may have caused the failure: keep the older ones */
	if (rescue_run(&rescue, &err) == 0)
		train->saved_step = step;
	else
		log_warn("cannot save the weights of step %llu: %s", (unsigned long long)step,
			 err.text);
}

void attempt_release(struct attempt *attempt)
{
	progress_close(attempt->launched.supervise.progress);
	programs_release(&attempt->programs);
	buf_release(&attempt->launched.supervise.report);
	free(attempt->launched.supervise.script.shares);
	collect_release(&attempt->collect);
	buf_release(&attempt->recipe);
	buf_release(&attempt->plan);
	*attempt = (struct attempt){ 0 };
}

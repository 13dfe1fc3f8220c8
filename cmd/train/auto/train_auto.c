/* The planner of a run with `--auto`. The ranks make the decisions; this passes them the links and
 * the earlier decisions, and carries out those that need a restart. */
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/attempt/attempt.h"
#include "cmd/train/attempt/command.h"
#include "cmd/train/auto/state.h"
#include "cmd/train/auto/train_fewer.h"
#include "cmd/train/auto/train_replay.h"
#include "cmd/train/plan/train_diagram.h"
#include "cmd/train/plan/train_plan.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/plan/choice_env.h"
#include "lib/rundir/run_file.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "runtime/job/job_auto.h"

/* A checkpoint has the decisions that led to it. Later ones matter to commands, and to workers that
 * have outlived their orchestrator. */
static int read_decisions(struct train *train, struct error *err)
{
	struct train_auto *state = train_auto_of(train);
	SCOPED_JSON struct json *plan = run_file_json(train->rundir.path, RUNDIR_PLAN);
	SCOPED_JSON struct json *links = run_file_json(train->rundir.path, RUNDIR_LINKS);
	struct error ignored; /* the ranks measure the links again */

	if (decisions_read(&state->decisions, train->restore.decisions, 0, err) < 0)
		return error_prefix(err, "%s", train->restore_dir);
	if (decisions_read(&state->decisions, json_get(plan, "decisions"),
			   train->restore_dir ? train->restore.step + 1 : 0, err) < 0)
		return error_prefix(err, "%s/%s", train->rundir.path, RUNDIR_PLAN);
	state->written = state->decisions.count;
	state->pinned = job_record_is_set(train->load, "plan.hosts");
	state->replans = job_record_is_set(train->load, "plan") ||
			 job_record_is_set(train->load, "transport");
	if (links && !job_record_is_set(train->load, "plan.links") &&
	    !job_record_is_set(train->load, "transport"))
		links_from_json(&state->known, links, &ignored);
	return 0;
}

/* Sets the links of the hosts that train, and the host of each rank, in a zeroed rank plan. Rates
 * may be unknown. The world stays 0 if there is only one host. */
static int find_network(struct train *train, struct error *err)
{
	struct train_auto *state = train_auto_of(train);
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	struct network_env env = train_network(train);

	network_outline(rank_plan, &env);
	if (rank_plan->world == 0)
		return 0;
	train->plan.outlook = "the strategy and compression are chosen during the run";
	if (network_take_rates(&rank_plan->links, &state->known, err) == 0 || state->measures)
		return 0;
	return network_find_rates(&rank_plan->links, &env, NETWORK_FRESH_RATES, &state->cached_s,
				  err);
}

/* Without this request, the ranks measure the links briefly themselves. */
static bool wants_probe(const struct train *train)
{
	const struct rank_plan *rank_plan = &train->plan.rank_plan;

	if (!rank_plan->world || train_auto_of(train)->replay.count)
		return false;
	return strcmp(train->load->job.plan.links, "probe") == 0 &&
	       !links_have_any_rate(&rank_plan->links);
}

static int auto_prepare(struct train *train, struct error *err)
{
	if (!train->load->recorded && train_replay_check(train, err) < 0)
		return -1;
	if (find_network(train, err) < 0)
		return -1;
	if (wants_probe(train)) {
		rank_plan_release(&train->plan.rank_plan);
		train->plan.source = NETWORK_PROBE;
	}
	return 0;
}

static int auto_restore(struct train *train, struct error *err)
{
	if (read_decisions(train, err) < 0)
		return -1;
	return train->elastic ? 0 : auto_prepare(train, err);
}

static int auto_adopt(struct train *train, struct error *err)
{
	struct train_auto *state = train_auto_of(train);
	SCOPED_JSON struct json *plan = run_file_json(train->rundir.path, RUNDIR_PLAN);
	int status = decisions_read(&state->decisions, json_get(plan, "decisions"), 0, err);

	state->written = state->decisions.count;
	state->plain = train->plan.rank_plan.world == 0;
	state->hosts = train_rank_hosts(train);
	if (!state->plain)
		links_copy(&state->known, &train->plan.rank_plan.links);
	return status;
}

static bool auto_is_plain(const struct train *train)
{
	return train_auto_of(train)->plain && train_auto_of(train)->decisions.count == 0;
}

static struct json *auto_decisions(const struct train *train, bool groups)
{
	const struct decisions *decisions = &train_auto_of(train)->decisions;

	return decisions->count ? decisions_json(decisions, groups) : NULL;
}

/* True if the ranks can continue with this decision, or with the hosts that it keeps. */
static bool still_applies(const struct train *train, const struct decision *decision,
			  char *const *hosts)
{
	const struct choice *choice = &decision->choice;
	struct choice_env env = { 0 };
	size_t batch = 0;

	job_choice_inputs(&train->load->job, 0, &env);
	for (int rank = 0; choice->shares && rank < choice->world; rank++)
		batch += choice->shares[rank];
	if (decision_restarts(decision)
		    ? !choice->keeps || !train_auto_of(train)->shrunk
		    : !decision_is_for(decision, hosts, hosts_slots(&train->hosts)))
		return false;
	return !train_auto_of(train)->replans && choice->level <= env.most &&
	       (!choice->shares || batch == env.batch);
}

/* A command counts its steps from 0 at every start. A decision for one rank makes the ranks decide
 * again (see struct rank_plan). */
static void pass_decisions(struct train *train, char *const *hosts)
{
	const struct job *job = &train->load->job;
	const struct decisions *decisions = &train_auto_of(train)->decisions;
	const struct decision *last = decisions_last(decisions);
	struct choices *choices = &train->plan.rank_plan.choices;
	struct choice marker;

	if (!last)
		return;
	for (size_t i = job_kind(job)->has_checkpoints ? 0 : decisions->count - 1;
	     i < decisions->count; i++)
		choices_add(choices, &decisions->entries[i].choice);
	if (!job_kind(job)->has_checkpoints)
		choices->entries[0].step = 0;
	if (still_applies(train, last, hosts))
		return;
	marker = decision_exact(choices->entries[choices->count - 1].step, 1, last->choice.most);
	if (train_auto_of(train)->replans && job_record_is_set(train->load, "plan.max_level"))
		marker.most = (enum choice_level)job->plan.max_level;
	choices_add(choices, &marker);
}

/* Ends the last decision, whose state the checkpoints of a run on one host do not have. */
static void note_plain(struct train *train, uint64_t step, char *const *hosts)
{
	struct decisions *decisions = &train_auto_of(train)->decisions;
	const struct decision *last = decisions_last(decisions);
	struct choice choice;

	if (!last || last->restarted ||
	    strcmp(last->hosts[0], last->hosts[last->choice.world - 1]) == 0)
		return;
	choice = decision_exact(step, hosts_slots(&train->hosts), last->choice.most);
	decisions_add(decisions, &choice, hosts);
	decisions_log(decisions);
}

/* Notes the step at which the hosts of a decision were left out. */
static void note_restart(struct train *train, uint64_t step, char *const *hosts)
{
	const struct decisions *decisions = &train_auto_of(train)->decisions;

	for (size_t i = 0; i < decisions->count; i++) {
		struct decision *decision = &decisions->entries[i];

		if (!decision->choice.keeps || decision->restarted ||
		    !decision_is_for(decisions_last(decisions), decision->hosts,
				     (size_t)decision->choice.world) ||
		    decision_is_for(decision, hosts, hosts_slots(&train->hosts)))
			continue;
		decision->restarted = true;
		decision->restart_step = step;
	}
}

static void fill_plan(struct train *train, uint64_t step)
{
	struct train_auto *state = train_auto_of(train);
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	SCOPED(opt_texts_release) struct opt_texts hosts = train_rank_hosts(train);

	state->plain = rank_plan->world == 0;
	rank_plan->fewest = train_fewer_least(train);
	rank_plan->trained_s = train->totals.here_s;
	note_restart(train, step, hosts.values);
	state->until =
		state->replay.count ? train_replay_pass(train) : train_fewer_until(train, step);
	if (!state->replay.count && state->plain)
		note_plain(train, step, hosts.values);
	else if (!state->replay.count)
		pass_decisions(train, hosts.values);
	if (!roles[train->role].drops_hosts)
		state->until = rank_plan->fewest = 0;
	state->replans = false;
}

/* Discards the link rates if a host joins, because they may be the reason why it was left out.
 * Those of a resumed run may have any age, so they only serve to continue its last decision. */
static void note_hosts(struct train *train)
{
	struct train_auto *state = train_auto_of(train);
	const struct decision *last = decisions_last(&state->decisions);
	struct opt_texts hosts = train_rank_hosts(train);

	if (!state->hosts.count && !state->replay.count &&
	    !(last && decision_is_for(last, hosts.values, hosts.count)))
		links_release(&state->known);
	for (size_t i = 0; state->hosts.count && !state->replay.count && i < hosts.count; i++)
		if (!opt_texts_contain(&state->hosts, hosts.values[i])) {
			state->measures = true;
			links_release(&state->known);
			break;
		}
	opt_texts_release(&state->hosts);
	state->hosts = hosts;
}

/* Makes the rank plan for an attempt that starts from train->restore. */
static int make_plan(struct train *train, struct error *err)
{
	struct train_auto *state = train_auto_of(train);
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	uint64_t step = job_kind(&train->load->job)->has_checkpoints ? train->restore.step
								     : command_steps_before(train);

	decisions_trim(&state->decisions, step);
	state->written = numbers_min(state->written, state->decisions.count);
	train_replay_advance(train, step);
	note_hosts(train);
	if (train->plan.source != NETWORK_NONE && !rank_plan->links.incomplete) {
		links_release(&state->known);
		links_copy(&state->known, &rank_plan->links);
	}
	train->plan.source = NETWORK_NONE; /* later attempts use the ranks' reports */
	rank_plan_release(rank_plan);
	if (train_replay_check(train, err) < 0 || find_network(train, err) < 0)
		return -1;
	fill_plan(train, step);
	if (!state->plain && train_plan_write_links(train, &rank_plan->links, err) < 0)
		return -1;
	return auto_is_plain(train) ? 0 : auto_write_plan(train, err);
}

static int auto_make(struct train *train)
{
	struct error err;

	if (train->flags->dry_run || make_plan(train, &err) == 0)
		return EXIT_DONE;
	return train_give_up(train, EXIT_FAILED, &err);
}

static void auto_recipe(const struct train *train, struct settings *recipe)
{
	if (!train_auto_of(train)->plain)
		return;
	setting_replace(settings_find(recipe, "sync.strategy"), "bsp");
	setting_replace(settings_find(recipe, "compress.scheme"), "none");
}

static void auto_watch(struct train *train, struct progress_env *env)
{
	const struct rank_plan *rank_plan = &train->plan.rank_plan;
	const struct choice *choice = choices_at(&rank_plan->choices, train->restore.step);
	bool continues = train_auto_of(train)->decisions.count > 0 && choice &&
			 choice->world == rank_plan->world && !choice->keeps;

	train_diagram_show(train, continues ? choice : NULL,
			   continues && roles[train->role].reports ? DIAGRAM_ALL : DIAGRAM_NOTHING);
	env->adapts = true;
	auto_write_rows(train);
}

static void auto_launch(struct train *train, struct attempt *attempt)
{
	struct train_auto *state = train_auto_of(train);
	struct supervise *supervise = &attempt->launched.supervise;

	state->launched = clock_now();
	supervise->decided = state->plain ? NULL : auto_take_decision;
	supervise->decided_arg = attempt;
	supervise->until = state->until;
}

/* Forbids the level at which training has diverged. Returns false if there is no safer one. */
static bool fall_back(struct train *train, struct attempt *attempt)
{
	struct decisions *decisions = &train_auto_of(train)->decisions;
	bool rewinds = job_kind(&train->load->job)->has_checkpoints;
	uint64_t step = rewinds ? train->saved_step : command_steps_before(train);
	const struct choice *last = NULL;
	struct decision *added;
	struct choice choice;
	struct error err;

	for (size_t i = 0; i < decisions->count; i++)
		if (!decisions->entries[i].choice.keeps)
			last = &decisions->entries[i].choice;
	if (!last || last->level == CHOICE_EXACT || train_auto_of(train)->plain ||
	    train_auto_of(train)->replay.count)
		return false;
	choice = decision_exact(step, hosts_slots(&train->hosts), choice_safer_level(last));
	log_warn("training diverged at level '%s' of --auto; %s with at most level '%s'%s%s",
		 choice_levels[last->level], rewinds ? "continuing" : "the next start continues",
		 choice_levels[choice.most], rewinds ? ": " : "", rewinds ? attempt->err.text : "");
	choice.summary = xasprintf("at most level '%s'", choice_levels[choice.most]);
	choice.why = xasprintf("level '%s' diverged after step %llu", choice_levels[last->level],
			       (unsigned long long)train->totals.step);
	decisions_trim(decisions, step);
	train_auto_of(train)->written =
		numbers_min(train_auto_of(train)->written, decisions->count);
	added = auto_add_decision(train, &choice);
	added->diverged = added->restarted = true;
	added->restart_step = step;
	free(choice.summary);
	free(choice.why);
	if (auto_write_plan(train, &err) < 0)
		log_warn("%s", err.text);
	return rewinds;
}

/* Returns the reason to continue after the ranks have stopped, or NULL. */
static const char *after_stop(struct train *train, bool shrinks)
{
	struct train_auto *state = train_auto_of(train);

	if (shrinks || (state->until && state->replay.count))
		return shrinks ? "fewer hosts are faster" : "the replayed run was restarted";
	if (!state->until || train->totals.step != state->until ||
	    !train_fewer_return(train, state->until))
		return NULL;
	decisions_log(&state->decisions);
	state->returned = true;
	return "hosts that were left out are tried again";
}

static const char *auto_conclude(struct train *train, struct attempt *attempt)
{
	const struct supervise *supervise = &attempt->launched.supervise;
	struct train_auto *state = train_auto_of(train);
	bool shrunk = state->shrunk, shrinks = state->shrinks, returned = state->returned;

	state->shrunk = shrinks;
	state->shrinks = state->returned = false;
	if (attempt->end == SUPERVISE_DONE || stop_signal())
		return NULL;
	if (supervise->diverged && shrinks) /* the decision was for later steps than the restart */
		train_subset_store(&train->subset, train->subset.names.values, NULL,
				   train->subset.names.count);
	if (supervise->diverged) {
		state->shrunk = false;
		return fall_back(train, attempt) ? "training diverged" : NULL;
	}
	if (shrinks) {
		state->restart_s = clock_now() - state->launched - attempt_totals(attempt).here_s;
		train_subset_apply(&train->subset);
	}
	if (attempt->end == SUPERVISE_STOPPED)
		return after_stop(train, shrinks);
	if (returned && (!train->elastic || attempt->end == SUPERVISE_FAILED) &&
	    train_fewer_again(train, &attempt->err)) {
		state->shrunk = false;
		return "the former hosts could not train";
	}
	if (!shrunk || shrinks || supervise->stepped > 0 ||
	    (train->elastic && attempt->end != SUPERVISE_FAILED))
		return NULL;
	return train_fewer_withdraw(train, &attempt->err) ? "fewer hosts could not train" : NULL;
}

static void auto_release(void *arg)
{
	struct train_auto *state = arg;

	decisions_release(&state->replay);
	decisions_release(&state->decisions);
	links_release(&state->known);
	links_release(&state->given);
	opt_texts_release(&state->hosts);
}

const struct planner auto_planner = {
	.state_size = sizeof(struct train_auto),
	.open = train_replay_open,
	.prepare = auto_prepare,
	.restore = auto_restore,
	.adopt = auto_adopt,
	.make = auto_make,
	.recipe = auto_recipe,
	.watch = auto_watch,
	.begin = auto_begin,
	.launch = auto_launch,
	.conclude = auto_conclude,
	.decisions = auto_decisions,
	.is_plain = auto_is_plain,
	.release = auto_release,
};

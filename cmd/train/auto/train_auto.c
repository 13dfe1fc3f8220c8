/* The planner of a run with `--auto`. The ranks make the decisions; this passes them the links and
 * the earlier decisions, records the new ones, and carries out those that need a restart. */
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/attempt.h"
#include "cmd/train/auto/state.h"
#include "cmd/train/auto/train_fewer.h"
#include "cmd/train/auto/train_replay.h"
#include "cmd/train/command.h"
#include "cmd/train/train_diagram.h"
#include "cmd/train/train_files.h"
#include "cmd/train/train_plan.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/links/rack_names.h"
#include "lib/links/segment_index.h"
#include "lib/metrics/metrics.h"
#include "lib/plan/choice_env.h"
#include "lib/provision/links_cache.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "runtime/job/job_auto.h"

#define ROUNDING 1e-6 /* relative error of a rate that has passed through JSON */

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
	return network_find_rates(&rank_plan->links, &env, LINKS_CACHE_FRESH_S, &state->cached_s,
				  err);
}

static int auto_prepare(struct train *train, struct error *err)
{
	if (!train->load->recorded && train_replay_check(train, err) < 0)
		return -1;
	return find_network(train, err);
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

static int write_plan(const struct train *train, struct error *err)
{
	SCOPED_JSON struct json *json = json_object_new();

	json_add_text(json, "kind", TRAIN_PLAN_AUTO);
	if (job_kind(&train->load->job)->divides_batch)
		json_add_count(json, "batch", train->load->job.params.batch);
	json_add(json, "decisions", decisions_json(&train_auto_of(train)->decisions, true));
	return run_file_write_json(train->rundir.path, RUNDIR_PLAN, json, err);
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

/* Adds a decision for the hosts that train. */
static struct decision *add_decision(struct train *train, const struct choice *choice)
{
	SCOPED(opt_texts_release) struct opt_texts hosts = train_rank_hosts(train);

	return decisions_add(&train_auto_of(train)->decisions, choice, hosts.values);
}

static void store_kept(struct train *train, const struct decision *decision)
{
	train_subset_store(&train->subset, decision->hosts, decision->choice.keeps,
			   (size_t)decision->choice.world);
}

/* Leaves out the hosts that are known to slow a new run down. */
static void auto_begin(struct train *train)
{
	SCOPED(choice_release) struct choice choice = { 0 };
	struct decision *added;

	if (train_auto_of(train)->cached_s > 0)
		network_log_reuse(train_auto_of(train)->cached_s);
	if (!train_fewer_choose(train, &choice))
		return;
	added = add_decision(train, &choice);
	decisions_log(&train_auto_of(train)->decisions);
	store_kept(train, added);
	train_subset_apply(&train->subset);
	train_auto_of(train)->shrunk = true;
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
	if (train->hooks.launch) /* a coordinator cannot record plan.hosts */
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
	rank_plan_release(rank_plan);
	if (train_replay_check(train, err) < 0 || find_network(train, err) < 0)
		return -1;
	fill_plan(train, step);
	if (!state->plain && train_plan_write_links(train, &rank_plan->links, err) < 0)
		return -1;
	return auto_is_plain(train) ? 0 : write_plan(train, err);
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

/* Adds the new decisions to the open metrics. */
static void write_rows(struct train *train)
{
	struct train_auto *state = train_auto_of(train);

	while (state->written < state->decisions.count) {
		const struct decision *next = &state->decisions.entries[state->written++];
		SCOPED_JSON struct json *row = json_object_new(),
					*json = decision_json(next, false);

		json_add_text(row, "kind", "decision");
		for (size_t i = 0; i < json_size(json); i++)
			json_copy_member(row, json, json_key_at(json, i));
		json_add_real(row, "time", clock_wall());
		metrics_write(train->metrics, row);
	}
}

static void auto_watch(struct train *train, struct progress_env *env)
{
	const struct rank_plan *rank_plan = &train->plan.rank_plan;
	const struct choice *choice = choices_at(&rank_plan->choices, train->restore.step);
	bool continues = train_auto_of(train)->decisions.count > 0 && choice &&
			 choice->world == rank_plan->world && !choice->keeps;

	train_diagram_show(train, continues ? choice : NULL,
			   continues && !train->is_adopted ? DIAGRAM_ALL : DIAGRAM_NOTHING);
	env->adapts = true;
	write_rows(train);
}

static bool may_shrink(const struct train *train, const struct decision *decision)
{
	int fewest = train->plan.rank_plan.fewest, kept = 0;

	for (int rank = 0; rank < decision->choice.world; rank++)
		kept += decision->choice.keeps[rank];
	return !train_auto_of(train)->shrinks && fewest > 0 && kept >= fewest &&
	       decision_keeps_hosts(decision);
}

/* Compares the hosts and groups of the last decision with those of the one before. */
static enum diagram_part changed_part(const struct decisions *decisions)
{
	const struct decision *last = decisions_last(decisions);

	if (last->choice.keeps)
		return DIAGRAM_NOTHING;
	if (decisions->count == 1 ||
	    !decision_is_for(last - 1, last->hosts, (size_t)last->choice.world))
		return DIAGRAM_ALL;
	return schedule_equal(&last[-1].choice.plan.schedule, &last->choice.plan.schedule)
		       ? DIAGRAM_NOTHING
		       : DIAGRAM_GROUPS;
}

/* The recipe names the kept hosts at once, so that a run that ends first resumes on them. A file
 * that cannot be written does not end the run. Returns 1 if the ranks must stop. */
static int record(struct train *train, const struct choice *choice)
{
	struct train_auto *state = train_auto_of(train);
	struct decision *added = add_decision(train, choice);
	struct error err;

	if (choice->keeps && !may_shrink(train, added)) {
		log_debug("auto: ignoring a request for fewer hosts: %s", choice->summary);
		decisions_remove(&state->decisions, added);
		return 0;
	}
	decisions_log(&state->decisions);
	train_diagram_show(train, choice, changed_part(&state->decisions));
	if (choice->keeps) {
		state->shrinks = true;
		store_kept(train, added);
	}
	if (write_plan(train, &err) < 0 || (choice->keeps && train_record(train, &err) < 0))
		log_warn("%s", err.text);
	write_rows(train);
	if (state->shrinks && !choice->keeps) { /* a replay needs this switch before the restart */
		struct decision restart = added[-1];

		restart.choice.step = choice->step;
		added[-1] = *added;
		*added = restart;
	}
	return choice->keeps != NULL;
}

static int check_choice(const struct train *train, const struct choice *choice, struct error *err)
{
	const struct decision *last = decisions_last(&train_auto_of(train)->decisions);

	if (choice->world != train->plan.rank_plan.world)
		return error_set(err, "it is for %d ranks, but the run has %d", choice->world,
				 train->plan.rank_plan.world);
	if (last && choice->step < last->choice.step)
		return error_set(err, "it is for an earlier step than the last one");
	if (!setting_is_text(choice->summary) || !setting_is_text(choice->why) ||
	    !setting_is_text(choice->settings))
		return error_set(err, "it contains control characters");
	return 0;
}

/* True if the ranks have measured the links since they received `before`. */
static bool has_changed(const struct links *before, const struct links *after)
{
	size_t count;

	free(links_compare(before, after, ROUNDING, &count));
	return count > 0;
}

/* Replaces the first name of a segment of `before` in *text by its name in `after`. */
static void rename_in(char **text, const struct links *before, const struct links *after)
{
	for (size_t i = 0; *text && i < before->segment_count; i++) {
		const char *old = before->segments[i].name, *at = strstr(*text, old);
		char *renamed;

		if (!at || (at > *text && at[-1] != ' '))
			continue;
		renamed = xasprintf("%.*s%s%s", (int)(at - *text), *text, after->segments[i].name,
				    at + strlen(old));
		free(*text);
		*text = renamed;
		return;
	}
}

/* A rack keeps the name that the user gave it, or else that of the previous measurement. */
static void name_racks(struct train *train, struct links *reported, struct choice *choice)
{
	struct links *given = &train_auto_of(train)->given;
	SCOPED(links_release) struct links measured = { 0 };
	struct network_env env = train_network(train);
	struct error ignored; /* the names are only for display */

	if (given->hosts == 0 && network_given(given, &env, &ignored) < 0)
		return;
	links_copy(&measured, reported);
	rack_names_restore(reported, &train_auto_of(train)->known);
	rack_names_restore(reported, given);
	rename_in(&choice->why, &measured, reported);
	rename_in(&choice->plan.bottleneck, &measured, reported);
}

static int take_reported(struct train *train, const struct json *json, struct choice *choice,
			 struct error *err)
{
	struct links *links = &train->plan.rank_plan.links;
	SCOPED(links_release) struct links reported = { 0 };
	struct error failure;

	if (!json)
		return error_set(err, "its links are missing");
	if (links_from_json(&reported, json, err) < 0)
		return -1;
	name_racks(train, &reported, choice);
	if (!train->load->job.params.emulate && !train->is_adopted && has_changed(links, &reported))
		links_cache_store(&reported, &train->hosts, LINKS_BRIEF);
	if (network_take_rates(links, &reported, err) < 0)
		return -1;
	links_release(&train_auto_of(train)->known);
	links_copy(&train_auto_of(train)->known, links);
	if (train_plan_write_links(train, links, &failure) < 0)
		log_warn("%s", failure.text);
	return 0;
}

/* Validates, logs and records a CONTROL_DECISION. Returns 1 if the ranks must save a checkpoint and
 * stop. */
static int take_decision(void *arg, const struct json *message, struct error *err)
{
	struct attempt *attempt = arg;
	struct train *train = attempt->train;
	bool has_first_rates = !links_have_all_rates(&train->plan.rank_plan.links) &&
			       train_auto_of(train)->decisions.count == 0;
	SCOPED(choice_release) struct choice choice = { 0 }, alone = { 0 };
	int status = choice_from_json(&choice, json_get(message, "decision"), err);

	choice.step += attempt->launched.supervise.steps_before;
	if (status == 0 && (check_choice(train, &choice, err) < 0 ||
			    take_reported(train, json_get(message, "links"), &choice, err) < 0))
		status = error_prefix(err, "invalid decision");
	if (status == 0)
		status = record(train, &choice);
	/* As in auto_begin. The ranks' first steps of a tiny model would be mostly overhead. */
	if (status == 0 && has_first_rates && train->plan.rank_plan.fewest &&
	    train_fewer_choose(train, &alone))
		status = record(train, &alone);
	attempt_refresh(attempt);
	return status;
}

static void auto_launch(struct train *train, struct attempt *attempt)
{
	struct train_auto *state = train_auto_of(train);
	struct supervise *supervise = &attempt->launched.supervise;

	state->launched = clock_now();
	supervise->decided = state->plain ? NULL : take_decision;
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
	added = add_decision(train, &choice);
	added->diverged = added->restarted = true;
	added->restart_step = step;
	free(choice.summary);
	free(choice.why);
	if (write_plan(train, &err) < 0)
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

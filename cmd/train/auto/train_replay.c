/* Repeats the decisions of another run. Its restarts divide them into parts, one for each attempt.
 */
#include "cmd/train/auto/train_replay.h"

#include <string.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/attempt/command.h"
#include "cmd/train/auto/state.h"
#include "cmd/train/auto/train_fewer.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "runtime/job/job_auto.h"

static int check_settings(const struct job *job, const struct choice *choice, struct error *err)
{
	size_t batch = 0;
	struct job chosen;
	int status = job_chosen(&chosen, job, choice->settings, err);

	job_chosen_release(&chosen);
	for (int rank = 0; choice->shares && rank < choice->world; rank++)
		batch += choice->shares[rank];
	if (status == 0 && choice->shares && batch != job->params.batch)
		return error_set(err, "its shares add up to %zu samples, but train.batch is %zu",
				 batch, job->params.batch);
	return status;
}

/* True if `next` is for the ranks that train after `decision`. */
static bool follows(const struct decision *decision, const struct decision *next)
{
	const bool *keeps = decision->restarted ? decision->choice.keeps : NULL;
	int count = 0;

	for (int rank = 0; rank < decision->choice.world; rank++)
		if ((!keeps || keeps[rank]) &&
		    (count == next->choice.world ||
		     strcmp(decision->hosts[rank], next->hosts[count++]) != 0))
			return false;
	return count == next->choice.world;
}

/* True if the decision leaves a single host, which trains without further decisions. */
static bool keeps_one_host(const struct decision *decision)
{
	const char *kept = NULL;

	for (int rank = 0; decision->choice.keeps && rank < decision->choice.world; rank++) {
		if (!decision->choice.keeps[rank])
			continue;
		if (kept && strcmp(kept, decision->hosts[rank]) != 0)
			return false;
		kept = decision->hosts[rank];
	}
	return kept;
}

static int check_decisions(const struct job *job, const struct decisions *replay, struct error *err)
{
	uint64_t start = 0;		     /* of the current part */
	bool begun = false;		     /* the part has a strategy */
	const struct decision *whole = NULL; /* the first that left out hosts which are still out */

	for (size_t i = 0; i < replay->count; i++) {
		const struct decision *decision = &replay->entries[i];
		unsigned long long step = decision->choice.step;

		if (decision->returns ? !whole || !decision->restarted ||
						!decision_is_for(whole, decision->hosts,
								 (size_t)decision->choice.world)
				      : i > 0 && !follows(decision - 1, decision))
			return error_set(err,
					 "the run continued on other hosts at step %llu; only the "
					 "changes of hosts that --auto made can be replayed",
					 step);
		if (decision->choice.keeps &&
		    (!job_kind(job)->has_checkpoints || !decision_keeps_hosts(decision)))
			return error_set(err, "cannot leave out ranks as at step %llu", step);
		if (!begun && (decision->restarted ? decision->restart_step : step) > start)
			return error_set(err, "there is no decision for step %llu",
					 (unsigned long long)start);
		if ((int)decision->choice.level > job->plan.max_level)
			return error_set(err,
					 "the decision of step %llu has level '%s', which exceeds "
					 "plan.max_level; to decide again, set plan.replay=''",
					 step, choice_levels[decision->choice.level]);
		if (!decision_restarts(decision) && check_settings(job, &decision->choice, err) < 0)
			return error_prefix(err, "decision of step %llu", step);
		begun = !decision->restarted && (begun || !decision_restarts(decision));
		begun |= decision->restarted && keeps_one_host(decision);
		if (decision->returns || (!whole && decision->choice.keeps))
			whole = decision->returns ? NULL : decision;
		start = decision->restarted ? decision->restart_step : start;
	}
	return 0;
}

static int read_replay(struct train *train, const char *path, struct error *err)
{
	const struct job *job = &train->load->job;
	struct decisions *replay = &train_auto_of(train)->replay;
	SCOPED_BUF struct buf text = { 0 };
	SCOPED_JSON struct json *json = file_read(&text, path, SIZE_MAX / 2, err) == 0
						? json_parse(buf_text(&text), text.length, err)
						: NULL;
	unsigned long long batch = json_get_count(json, "batch", job->params.batch);

	if (!json || decisions_read(replay, json_get(json, "decisions"), 0, err) < 0)
		return -1;
	if (replay->count == 0)
		return error_set(err, "'%s' has no decisions of --auto", path);
	if (batch != job->params.batch && job_kind(job)->divides_batch)
		return error_set(err, "'%s' is for train.batch %llu, not %zu", path, batch,
				 job->params.batch);
	return check_decisions(job, replay, err);
}

/* The recipe of the other run may name the hosts on which it ended. */
static void start_alike(struct train *train)
{
	const struct decision *first = &train_auto_of(train)->replay.entries[0];
	SCOPED(opt_texts_release) struct opt_texts ranks = train_rank_hosts(train);
	size_t world = (size_t)first->choice.world, found = 0;

	for (size_t rank = 0; rank < world; rank++)
		found += opt_texts_contain(&ranks, first->hosts[rank]);
	if (found == world)
		train_subset_store(&train->subset, first->hosts, NULL,
				   world < ranks.count ? world : 0);
}

int train_replay_open(struct train *train, struct error *err)
{
	const struct job *job = &train->load->job;
	SCOPED_FREE char *path = NULL, *inside = NULL;

	if (!job->plan.replay)
		return 0;
	path = path_absolute(job->plan.replay);
	inside = path_join(path, RUNDIR_PLAN);
	if (read_replay(train, folder_is(path) ? inside : path, err) < 0)
		return error_prefix(err, "plan.replay");
	setting_replace(settings_find(&train->load->resolved, "plan.replay"), path);
	if (!train->load->recorded)
		start_alike(train);
	return 0;
}

/* Returns the index after the last restart that this run has repeated. */
static size_t part_start(const struct train_auto *state)
{
	size_t repeated = 0, at = 0;

	for (size_t i = 0; i < state->decisions.count; i++)
		repeated += state->decisions.entries[i].restarted;
	for (; repeated > 0 && at < state->replay.count; at++)
		repeated -= state->replay.entries[at].restarted;
	return at;
}

/* Returns the restart that ends the current part, or NULL. */
static const struct decision *part_end(const struct train_auto *state)
{
	for (size_t i = part_start(state); i < state->replay.count; i++)
		if (state->replay.entries[i].restarted)
			return &state->replay.entries[i];
	return NULL;
}

static size_t count_hosts(char *const *hosts, size_t world)
{
	size_t count = 1;

	for (size_t rank = 1; rank < world; rank++)
		count += strcmp(hosts[rank], hosts[rank - 1]) != 0;
	return count;
}

/* The names of the hosts may differ. */
int train_replay_check(const struct train *train, struct error *err)
{
	const struct train_auto *state = train_auto_of(train);
	size_t world = hosts_slots(&train->hosts), at = part_start(state), other;
	const struct decision *first;
	SCOPED(opt_texts_release) struct opt_texts hosts = { 0 };
	bool alike;

	if (at == state->replay.count || state->replay.entries[at].returns)
		return 0;
	first = &state->replay.entries[at];
	other = (size_t)first->choice.world;
	hosts = train_rank_hosts(train);
	alike = other == world;
	for (size_t rank = 1; alike && rank < world; rank++)
		alike = (strcmp(hosts.values[rank], hosts.values[rank - 1]) == 0) ==
			(strcmp(first->hosts[rank], first->hosts[rank - 1]) == 0);
	if (!alike)
		error_set(err,
			  "plan.replay: the decisions are for %zu ranks on %zu hosts, but this run "
			  "has %zu on %zu; use hosts with the same slots, or --emulate",
			  other, count_hosts(first->hosts, other), world,
			  count_hosts(hosts.values, world));
	return alike ? 0 : -1;
}

static void repeat_restart(struct train *train, const struct decision *due, uint64_t step)
{
	struct decisions *decisions = &train_auto_of(train)->decisions;
	size_t world = hosts_slots(&train->hosts);
	bool applies = world == (size_t)due->choice.world; /* else it was, before a resume */
	const struct decision *last = decisions_last(decisions);
	SCOPED(opt_texts_release) struct opt_texts hosts = train_rank_hosts(train);
	struct choice choice = due->choice;
	struct decision *added;

	if (last && last->choice.step > choice.step)
		choice.step = last->choice.step;
	added = decisions_add(decisions, &choice, applies ? hosts.values : due->hosts);
	added->diverged = due->diverged;
	added->restarted = true;
	added->restart_step = step;
	if (applies && choice.keeps) {
		train_subset_store(&train->subset, hosts.values, choice.keeps, world);
		train_subset_apply(&train->subset);
	}
}

void train_replay_advance(struct train *train, uint64_t step)
{
	struct train_auto *state = train_auto_of(train);
	const struct decision *due;

	while ((due = part_end(state)) && due->restart_step <= step) {
		if (!due->returns || !train_fewer_return(train, step))
			repeat_restart(train, due, step);
		decisions_log(&state->decisions);
	}
}

uint64_t train_replay_pass(struct train *train)
{
	const struct train_auto *state = train_auto_of(train);
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	uint64_t before = command_steps_before(train);

	rank_plan->replays = true;
	for (size_t i = part_start(state); i < state->replay.count; i++) {
		const struct decision *decision = &state->replay.entries[i];
		struct choice choice = decision->choice;

		if (decision->restarted)
			return job_kind(&train->load->job)->has_checkpoints ? decision->restart_step
									    : 0;
		choice.step = choice.step > before ? choice.step - before : 0;
		if (!decision_restarts(decision))
			choices_add(&rank_plan->choices, &choice);
	}
	return 0;
}

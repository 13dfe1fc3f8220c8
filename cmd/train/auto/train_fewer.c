/* The decisions tell which hosts are left out, and how often they have been tried. */
#include "cmd/train/auto/train_fewer.h"

#include <math.h>
#include <stdlib.h>

#include "cmd/planning/workload.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/auto/state.h"
#include "cmd/train/inputs/train_inputs.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/segment_index.h"
#include "lib/plan/choice_return.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_memory.h"

/* Assumes that the hosts have as much memory as this machine. If their workers fail nevertheless,
 * the run returns to its former hosts. */
static bool has_memory(const struct train *train, size_t ranks)
{
	const struct job_load *load = train->load;
	struct memory_env env = { .position.count = { ranks, 1, 1 },
				  .elastic = train->elastic != NULL };
	struct job_memory memory;
	size_t slots = 1;

	if (!load->model_env.plan_only ||
	    job_memory_at(&memory, &load->job, &load->model_env, &env, IGNORE_ERROR) < 0)
		return true;
	for (size_t i = 0; i < train->hosts.count; i++)
		slots = train->hosts.entries[i].slots > slots ? train->hosts.entries[i].slots
							      : slots;
	return (double)(slots < ranks ? slots : ranks) * memory.host + memory.frozen <=
	       (double)limit_memory().bytes / 2;
}

int train_fewer_least(const struct train *train)
{
	size_t world = hosts_slots(&train->hosts), fewest;
	struct choice_env env = { 0 };

	job_choice_inputs(&train->load->job, 0, &env);
	if (env.fewest == 0 || train_auto_of(train)->stays || train_auto_of(train)->replay.count)
		return 0;
	fewest = (size_t)env.fewest;
	if (train->elastic && train->pool->members.least > fewest)
		fewest = train->pool->members.least;
	while (fewest < world && !has_memory(train, fewest))
		fewest++;
	return fewest < world ? (int)fewest : 0;
}

bool train_fewer_choose(struct train *train, struct choice *out)
{
	const struct rank_plan *rank_plan = &train->plan.rank_plan;
	SCOPED(fault_release) struct fault_params faults = train_subset_faults(&train->subset);
	struct workload_env env = { .load = train->load,
				    .links = &rank_plan->links,
				    .host_of = rank_plan->host_of,
				    .world = rank_plan->world,
				    .faults = &faults,
				    .small_data = train_inputs_are_small(&train->inputs) };
	SCOPED(workload_release) struct workload workload = workload_new(&env);
	bool fewer = !train->load->recorded && links_have_all_rates(env.links) &&
		     train_fewer_least(train) > 0 && workload_outline(&workload, &train->load->job);

	if (fewer) /* the model's memory is known now, and may raise the fewest ranks */
		fewer = planning_choose_hosts(out, &workload, train_fewer_least(train),
					      hosts_remote(&train->hosts));
	return fewer;
}

bool train_fewer_withdraw(struct train *train, const struct error *why)
{
	struct train_auto *state = train_auto_of(train);
	struct decision *decision = NULL;

	for (size_t i = 0; i < state->decisions.count; i++)
		if (state->decisions.entries[i].choice.keeps)
			decision = &state->decisions.entries[i];
	if (!decision)
		return false;
	log_warn("cannot train on fewer hosts, so the run returns to its former ones: %s",
		 why->text);
	train_subset_store(&train->subset, decision->hosts, NULL, (size_t)decision->choice.world);
	train_subset_apply(&train->subset);
	while (decision < state->decisions.entries + state->decisions.count)
		decisions_remove(&state->decisions, decisions_last(&state->decisions));
	state->stays = state->replans = true;
	return true;
}

/* The decisions that have left out hosts since the last return. */
struct departures {
	const struct decision *first, *last; /* NULL: there is none */
	size_t returns;
};

static struct departures find_departures(const struct decisions *decisions)
{
	struct departures found = { 0 };

	for (size_t i = 0; i < decisions->count; i++) {
		const struct decision *decision = &decisions->entries[i];

		if (decision->returns)
			found = (struct departures){ .returns = found.returns + 1 };
		if (!decision->choice.keeps)
			continue;
		found.first = found.first ? found.first : decision;
		found.last = decision;
	}
	return found;
}

/* Returns the ranks that a decision keeps, or 0 if plan.hosts has been changed since. */
static size_t kept_ranks(const struct train *train, const struct decision *decision)
{
	const struct opt_texts *names = &train->subset.names;
	size_t kept = 0;

	for (int rank = 0; rank < decision->choice.world; rank++) {
		if (decision->choice.keeps[rank] != opt_texts_contain(names, decision->hosts[rank]))
			return 0;
		kept += decision->choice.keeps[rank];
	}
	return kept;
}

/* Returns 0 if it is unknown. */
static uint64_t last_step(const struct train *train, uint64_t step, double step_s)
{
	double limit_s = train->load->job.params.seconds;
	size_t planned = train->load->steps ? train->load->steps : train->load->job.params.steps;
	double steps = (double)(train->totals.steps ? train->totals.steps : planned);
	double in_time = (double)step + fmax(limit_s - train->restore.elapsed_s, 0) / step_s + 1;

	return (uint64_t)(limit_s > 0 && in_time < (steps > 0 ? steps : 1e15) ? in_time : steps);
}

uint64_t train_fewer_until(const struct train *train, uint64_t step)
{
	const struct train_auto *state = train_auto_of(train);
	struct departures left = find_departures(&state->decisions);
	size_t kept = left.last ? kept_ranks(train, left.last) : 0;

	if (kept == 0 || state->pinned || !(left.last->choice.step_s > 0))
		return 0;
	return choice_return_step(&(struct choice_absence){
		.step_s = left.last->choice.step_s,
		.exact_s = left.first->choice.exact_s,
		.restart_s = state->restart_s,
		.missing = 1 - (double)kept / left.first->choice.world,
		.tries = left.returns + state->failed_returns,
		.step = step,
		.last_step = last_step(train, step, left.last->choice.step_s) });
}

struct decision *train_fewer_return(struct train *train, uint64_t step)
{
	static char why[] = "their links may have recovered";
	struct decisions *decisions = &train_auto_of(train)->decisions;
	const struct decision *first = find_departures(decisions).first;
	struct decision *added;
	struct choice choice;

	if (!first)
		return NULL;
	choice = decision_exact(step, (size_t)first->choice.world,
				decisions_last(decisions)->choice.most);
	choice.summary = xasprintf("trying all %d ranks again", choice.world);
	choice.why = why;
	added = decisions_add(decisions, &choice, first->hosts);
	added->returns = added->restarted = true;
	added->restart_step = step;
	train_subset_store(&train->subset, added->hosts, NULL, (size_t)choice.world);
	train_subset_apply(&train->subset);
	free(choice.summary);
	return added;
}

bool train_fewer_again(struct train *train, const struct error *why)
{
	struct decisions *decisions = &train_auto_of(train)->decisions;
	const struct decision *last;
	size_t at = decisions->count;

	while (at > 0 && !decisions->entries[at - 1].returns)
		at--;
	if (at == 0 || train->saved_step > decisions->entries[at - 1].restart_step)
		return false;
	while (decisions->count >= at)
		decisions_remove(decisions, decisions_last(decisions));
	last = find_departures(decisions).last;
	if (!last)
		return false;
	log_warn("cannot train on the former hosts, so the run continues without them: %s",
		 why->text);
	train_subset_store(&train->subset, last->hosts, last->choice.keeps,
			   (size_t)last->choice.world);
	train_subset_apply(&train->subset);
	train_auto_of(train)->failed_returns++;
	return true;
}

/* The decisions tell which hosts are left out, and how often they have been tried. */
#include "cmd/train/auto/train_return.h"

#include <math.h>
#include <stdlib.h>

#include "cmd/recipe/job_load.h"
#include "cmd/train/auto/state.h"
#include "lib/base/memory.h"
#include "lib/plan/choice_return.h"
#include "lib/system/log.h"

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

uint64_t train_return_step(const struct train *train, uint64_t step)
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

struct decision *train_return_begin(struct train *train, uint64_t step)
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

bool train_return_withdraw(struct train *train, const struct error *why)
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

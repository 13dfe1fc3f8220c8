/* Compares an `--auto` run with its predictions. */
#include "lib/plan/choice_watch.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/links/links.h"
#include "lib/links/slowdown.h"
#include "lib/plan/choice_memory.h"
#include "lib/plan/choice_methods.h"
#include "lib/quality/rise.h"

enum {
	LIKELY_STEPS = 200, /* at least this many remain of a run whose length is unknown */
	HISTORY = 5,	    /* samples over which compute times are minima, as noise only adds */
	CONFIRMED = 2,	    /* successive observations that show a change */
	LASTING = 100,	    /* samples after which other compute times are no burst of load */
	MOST_CHANGES = 3    /* while the conditions stay the same */
};

/* Reports are frequent, because every step may suddenly take far longer. They are added up to
 * samples, which are long enough to be judged. */
static const double SAMPLE_S = 0.2;
static const double RANK_S = 2e-3;   /* shortest interval between reports, for each rank */
static const double NOISE_S = 2e-3;  /* that cold caches and the scheduler add to the first steps */
static const double HARMLESS = 1.02; /* step factor */
static const double CHANGED = 1.15;  /* ratio of compute times that matters */
static const double SLOW = 0.12;     /* unexpected wait, as a fraction of a step */
static const double QUICK = 0.4;     /* communication this short shows that links have improved */
/* Rates from elsewhere that justify a lossy choice are measured after this much training, unless
 * the run has less than CHECK_LEFT_S left, and at once if communication is QUICK. */
static const double CHECK_S = 2, CHECK_LEFT_S = 5;
static const double NEW_FACTOR = 1.05;	 /* ratio of step factors that matters */
static const double ENDING = 0.8;	 /* fraction of a run's steps after which its end begins */
static const double WORTH = 0.01;	 /* smallest gain of a switch, as a fraction of the time */
static const double SHARES_WORTH = 0.05; /* likewise, of one that changes only the shares */
static const double LATER_WORTH = 0.08;	 /* likewise, of replacing a setting chosen by its time */
/* Ratios of compute times and of step factors that count as new conditions. */
static const double OTHER_COMPUTE = 1.5, OTHER_FACTOR = 1.3;

/* Bytes of memory per parameter, by enum choice_kind. */
static const double HOST_BYTES[] = { 0, 6, 16 }, GPU_BYTES[] = { 0, 4, 0 };

struct choice_watch {
	struct choice_env env;
	struct choice_memory *memory;
	struct choice current;	      /* world 0: none yet */
	struct choice planned;	      /* for which the workers have restarted; world 0: none */
	struct choice_report *sample; /* [world] incomplete */
	double *history;	      /* [HISTORY][world] compute times of an equal share */
	size_t samples;		      /* entries ever added to it */
	double *compute_s;	      /* [world] their minima */
	double *searched_s;	      /* [world] likewise, at the last search */
	double steps, pauses;	      /* of rank 0 */
	double known_averages;	      /* env.averages by the recipe */
	double rtt_s;		      /* longest round trip */

	struct slowdown detector;
	double step_s;		/* in the last sample, or 0 after a switch */
	double slowest_s;	/* longest compute time of a rank per step, likewise */
	double comm_s;		/* shortest communication of a rank per step, likewise */
	int slow;		/* successive samples that were so */
	bool refuted;		/* some communication was far quicker than predicted */
	bool measured;		/* the links are newer than the last search */
	bool links_changed;	/* that measurement differs from the former ones */
	bool timed;		/* the time of the current choice is newer than the last search */
	bool holds_shares;	/* the last search found better shares, which may be noise */
	bool switching;		/* no step with the current choice has been reported */
	double searched_factor; /* of the current choice, at the last search */
	size_t settles_at;	/* shares do not change before that many samples */
	size_t usual_at;	/* last sample with about the compute times of the last search */
	size_t changes;		/* of the choice, under the present conditions */

	struct choice_ranks ranks;
	char *warning;
	bool warned;
	struct rise rise;
	bool has_risen;
	bool must_switch;
};

static void find_rtt(struct choice_watch *watch)
{
	const struct links *links = watch->env.links;

	watch->rtt_s = 0;
	for (size_t i = 0; i < links_cells(links); i++)
		watch->rtt_s = fmax(watch->rtt_s, links->pairs[i].rtt_s);
}

static void take(struct choice_watch *watch, const struct choice *choice)
{
	choice_release(&watch->current);
	choice_copy(&watch->current, choice);
	choice_memory_enter(watch->memory, choice, watch->env.slowdown);
	watch->searched_factor = choice->factor;
	watch->must_switch = false;
}

struct choice_watch *choice_watch_new(const struct choice_env *env, const struct choice *current)
{
	struct choice_watch *watch = xcalloc(1, sizeof(*watch));
	size_t world = (size_t)env->world;

	watch->env = *env;
	watch->env.slowdown = 1;
	watch->known_averages = env->averages;
	watch->sample = xcalloc(world, sizeof(*watch->sample));
	watch->history = xcalloc(world * HISTORY, sizeof(double));
	watch->compute_s = xcalloc(world, sizeof(double));
	watch->searched_s = xcalloc(world, sizeof(double));
	watch->ranks.host_spare = watch->ranks.gpu_spare = INFINITY;
	watch->env.memory = watch->memory = choice_memory_new(env);
	if (current && current->keeps) {
		choice_copy_kept(&watch->planned, current);
	} else if (current) {
		take(watch, current);
		if (current->factor != current->prior_factor)
			choice_memory_factor(watch->memory, current->factor);
	}
	find_rtt(watch);
	return watch;
}

void choice_watch_free(struct choice_watch *watch)
{
	if (!watch)
		return;
	choice_release(&watch->current);
	choice_release(&watch->planned);
	free(watch->warning);
	choice_memory_free(watch->memory);
	free(watch->sample);
	free(watch->history);
	free(watch->compute_s);
	free(watch->searched_s);
	free(watch);
}

static void add_compute(struct choice_watch *watch, int rank, double seconds)
{
	const struct choice *current = &watch->current;
	size_t world = (size_t)watch->env.world;
	double *history = watch->history + rank;

	if (current->shares)
		seconds *=
			(double)watch->env.batch / current->world / (double)current->shares[rank];
	history[watch->samples % HISTORY * world] = fmax(seconds, 1e-6);
	watch->compute_s[rank] = history[0];
	for (size_t i = 1; i < HISTORY && i <= watch->samples; i++)
		watch->compute_s[rank] = fmin(watch->compute_s[rank], history[i * world]);
}

/* Compute time of the slowest rank, without noise. */
static double calm_compute(const struct choice_watch *watch)
{
	return choice_slowest(&watch->env, watch->current.shares, watch->compute_s);
}

static void add_sample(struct choice_watch *watch, const struct choice_report *reports)
{
	const struct choice *current = &watch->current;
	double steps = reports[0].steps, compute_s = 0, most_comm_s = 0, excess_s;
	double loss = 0, samples = 0;
	bool quick;

	watch->step_s = watch->comm_s = INFINITY;
	for (int rank = 0; rank < watch->env.world; rank++) {
		const struct choice_report *report = &reports[rank];

		add_compute(watch, rank, report->compute_s / steps);
		compute_s = fmax(compute_s, report->compute_s / steps);
		watch->step_s = fmin(watch->step_s, report->step_s / steps);
		watch->comm_s = fmin(watch->comm_s, report->comm_s / steps);
		most_comm_s = fmax(most_comm_s, report->comm_s / steps);
		loss += report->loss;
		samples += report->samples;
	}
	watch->samples++;
	watch->slowest_s = compute_s;
	watch->step_s = fmax(watch->step_s, compute_s);
	watch->timed |= choice_memory_time(watch->memory, watch->step_s, calm_compute(watch));
	excess_s = (watch->step_s - compute_s) - (isnan(current->step_s) ? NAN : current->wait_s);
	watch->slow = excess_s > SLOW * watch->step_s ? watch->slow + 1 : 0;
	quick = most_comm_s < QUICK * current->comm_s;
	slowdown_add(&watch->detector,
		     &(struct slowdown_sample){ .steps = steps,
						.step_s = watch->step_s,
						.excess_s = excess_s,
						.quick = quick && current->factor >= HARMLESS });
	watch->refuted |= quick;
	for (size_t i = 0; i < (size_t)steps; i++)
		watch->has_risen |= rise_add(&watch->rise, watch->samples, loss / samples);
}

static void clear_sample(struct choice_watch *watch)
{
	memset(watch->sample, 0, (size_t)watch->env.world * sizeof(*watch->sample));
}

/* Ranks that are within noise of the fastest count as equally fast. */
static void ignore_noise(struct choice_report *sample, int world)
{
	double least_s = INFINITY;

	for (int rank = 0; rank < world; rank++)
		least_s = fmin(least_s, sample[rank].compute_s);
	for (int rank = 0; rank < world; rank++)
		if (sample[rank].compute_s < least_s + NOISE_S)
			sample[rank].compute_s = least_s;
}

/* The first steps are judged at once. */
void choice_watch_add(struct choice_watch *watch, const struct choice_report *reports)
{
	struct choice_report *sample = watch->sample;

	watch->switching = false;
	for (int rank = 0; rank < watch->env.world; rank++) {
		sample[rank].steps += reports[rank].steps;
		sample[rank].step_s += reports[rank].step_s;
		sample[rank].compute_s += reports[rank].compute_s;
		sample[rank].comm_s += reports[rank].comm_s;
		sample[rank].loss += reports[rank].loss;
		sample[rank].samples += reports[rank].samples;
	}
	if (sample->steps == 0 || (watch->samples > 0 && sample->step_s < SAMPLE_S))
		return;
	if (watch->samples == 0)
		ignore_noise(sample, watch->env.world);
	add_sample(watch, sample);
	clear_sample(watch);
}

void choice_watch_measured(struct choice_watch *watch)
{
	watch->measured = watch->env.measured = true;
	watch->links_changed = choice_memory_links(watch->memory, &watch->env, watch->step_s);
	if (watch->links_changed)
		clear_sample(watch);
	watch->env.slowdown = 1;
	watch->slow = 0;
	slowdown_measured(&watch->detector, 0);
	find_rtt(watch);
}

void choice_watch_factor(struct choice_watch *watch, double factor)
{
	if (watch->switching || watch->current.level == CHOICE_EXACT || !isfinite(factor))
		return;
	watch->current.factor = fmax(factor, 1);
	choice_memory_factor(watch->memory, watch->current.factor);
}

static bool differ(double a, double b, double ratio)
{
	return a > ratio * b || b > ratio * a;
}

static bool is_ending(const struct choice_watch *watch, uint64_t step)
{
	return watch->env.steps && (double)step >= ENDING * (double)watch->env.steps;
}

static double steps_left(const struct choice_watch *watch, uint64_t step)
{
	return watch->env.steps ? (double)watch->env.steps - (double)step
				: fmax((double)step, LIKELY_STEPS);
}

static bool must_measure(const struct choice_watch *watch, uint64_t step)
{
	bool due = watch->detector.elapsed_s >= CHECK_S && watch->samples > 1 &&
		   (!watch->env.steps || steps_left(watch, step) * watch->step_s > CHECK_LEFT_S);

	if (!watch->env.measured && watch->current.level > CHOICE_EXACT && (due || watch->refuted))
		return true;
	return slowdown_is_due(&watch->detector);
}

/* True if a rank's compute time has changed since the last search, by `ratio` and by `least_s`. */
static bool compute_changed(const struct choice_watch *watch, double ratio, double least_s)
{
	for (int rank = 0; rank < watch->env.world; rank++) {
		double now = watch->compute_s[rank], before = watch->searched_s[rank];

		if (before > 0 && differ(now, before, ratio) && fabs(now - before) > least_s)
			return true;
	}
	return false;
}

/* A choice that follows bsp closely is not to blame for a rising loss. */
static bool loss_has_risen(struct choice_watch *watch)
{
	if (!watch->has_risen)
		return false;
	watch->has_risen = false;
	watch->rise = (struct rise){ 0 };
	if (choice_kind(&watch->current) == CHOICE_GRADIENTS)
		return false;
	watch->env.most = choice_safer_level(&watch->current);
	watch->must_switch = true;
	return true;
}

/* The first pause does not show their frequency. */
void choice_watch_pause(struct choice_watch *watch, double seconds)
{
	struct choice_env *env = &watch->env;

	watch->steps++;
	watch->pauses += seconds > 0;
	env->averages = fmax(watch->known_averages, (watch->pauses - 1) / watch->steps);
	if (seconds == 0 || watch->switching || watch->current.level <= CHOICE_QUANTISED)
		return;
	env->average_s = env->average_s > 0 ? (env->average_s + seconds) / 2 : seconds;
	watch->current.pause_s = env->averages * env->average_s;
	watch->timed |= watch->current.pause_s > SLOW * watch->step_s;
}

char *choice_watch_warning(struct choice_watch *watch)
{
	return TAKE(watch->warning);
}

void choice_watch_ranks(struct choice_watch *watch, const struct choice_ranks *ranks)
{
	watch->ranks = *ranks;
	watch->env.flops_per_s = ranks->flops_per_s;
	watch->env.gpus = ranks->gpus;
	watch->env.excludes[CHOICE_WEIGHTS] |= ranks->needs_equal;
	watch->must_switch |= ranks->needs_equal && watch->current.level > CHOICE_QUANTISED;
}

/* Corrects the cost model if exchanges take longer than the links explain. */
static bool exchanges_are_slow(struct choice_watch *watch)
{
	double ratio = watch->comm_s / watch->current.comm_s;

	if (watch->slow <= CONFIRMED || !(ratio > CHANGED) || choice_memory_doubts(watch->memory))
		return false;
	watch->slow = 0;
	watch->env.slowdown *= fmin(ratio, 2);
	return true;
}

/* Noise never justifies more than MOST_CHANGES, but new conditions do. */
static void allow_changes(struct choice_watch *watch)
{
	double expected = fmax(watch->searched_factor, watch->current.prior_factor);

	if (!compute_changed(watch, OTHER_COMPUTE, SLOWDOWN_SLOW * watch->step_s))
		watch->usual_at = watch->samples;
	if (watch->links_changed || watch->current.factor > OTHER_FACTOR * expected ||
	    watch->samples > watch->usual_at + LASTING)
		watch->changes = 0;
}

/* Returns the reason for a new search, "" if it needs no mention, or NULL. */
static const char *reason_to_search(struct choice_watch *watch, uint64_t step)
{
	bool timed = !isnan(choice_memory_wait(watch->memory));

	if (watch->current.world == 0 ||
	    (watch->samples == 1 && watch->searched_s[0] == 0 && watch->changes == 0))
		return "";
	if (watch->must_switch)
		return "the script needs equal weights on all ranks";
	if (loss_has_risen(watch))
		return "the training loss has risen";
	if (watch->links_changed)
		return "new link measurements";
	if (!timed || watch->changes >= MOST_CHANGES) /* a trial is judged once its time is known */
		return NULL;
	if (!watch->env.ending && is_ending(watch, step))
		return "the run is near its end";
	if (differ(watch->current.factor, watch->searched_factor, NEW_FACTOR))
		return "measured quality";
	if (watch->measured)
		return "new link measurements";
	if (exchanges_are_slow(watch))
		return "slow communication";
	if (watch->timed)
		return "measured step times";
	if (watch->samples < watch->settles_at)
		return NULL;
	return watch->holds_shares || compute_changed(watch, CHANGED, 0)
		       ? "compute times have changed"
		       : NULL;
}

static bool is_same_method(const struct choice *a, const struct choice *b)
{
	return a->world == b->world && !a->keeps && strcmp(a->settings, b->settings) == 0 &&
	       schedule_equal(&a->plan.schedule, &b->plan.schedule);
}

static bool is_same(const struct choice *a, const struct choice *b)
{
	if (!is_same_method(a, b) || !a->shares != !b->shares)
		return false;
	return !a->shares || memcmp(a->shares, b->shares, a->world * sizeof(*a->shares)) == 0;
}

/* Ranks whose weights differ average them without compression before they switch. */
static bool repays(const struct choice_watch *watch, const struct choice *next, uint64_t step)
{
	struct choice now = watch->current;
	double cost_s = now.level > CHOICE_QUANTISED ? next->exact_s - next->compute_s : 0;
	double wait_s = choice_memory_wait(watch->memory), now_s, gain_s;
	double worth = isnan(now.compute_s) || is_same_method(next, &now) ? WORTH : LATER_WORTH;

	if (now.world == 0 || watch->must_switch)
		return true;
	now.step_s = isnan(wait_s) ? watch->step_s : calm_compute(watch) + wait_s;
	if (choice_kind(&now) == CHOICE_FACTORS) /* its residual is lost */
		cost_s = 2 * now.step_s;
	now.exact_s = next->exact_s;
	now_s = choice_weighed(&now, &watch->env);
	gain_s = now_s - choice_weighed(next, &watch->env);
	if (choice_is_needless(&now, next))
		gain_s = fmax(gain_s, (now.factor - next->factor) * now.step_s);
	return (gain_s > worth * now_s || choice_is_needless(&now, next)) &&
	       gain_s * steps_left(watch, step) > cost_s;
}

/* Noise in the compute times suggests new shares all the time. They must shorten the whole step,
 * and have been faster in every recent sample. */
static bool shares_repay(struct choice_watch *watch, const struct choice *next)
{
	const struct choice *current = &watch->current;
	size_t world = (size_t)next->world;
	double gain_s = calm_compute(watch) - next->compute_s;
	bool worth = gain_s > SHARES_WORTH * next->step_s;
	bool certain = watch->samples == 1 || watch->samples >= watch->settles_at;

	for (size_t i = 0; i < HISTORY && i < watch->samples; i++)
		certain &= choice_slowest(&watch->env, next->shares, watch->history + i * world) <
			   choice_slowest(&watch->env, current->shares, watch->history + i * world);
	watch->holds_shares = worth && !certain;
	if (watch->holds_shares && watch->samples >= watch->settles_at)
		watch->settles_at = watch->samples + HISTORY;
	return worth && certain;
}

/* A setting may take half of the host's free memory, because activations come and go. Before
 * the first step, they and the optimizer's state do not exist, so it may take a tenth. */
static bool fits(struct choice_watch *watch, const struct choice *choice)
{
	enum choice_kind kind = choice_kind(choice);
	enum choice_kind now =
		watch->current.world ? choice_kind(&watch->current) : CHOICE_GRADIENTS;
	double count = watch->env.bytes / sizeof(float) / fmax(watch->env.slices, 1);
	double host = fmax((HOST_BYTES[now] + watch->ranks.host_spare) / (watch->samples ? 2 : 10),
			   HOST_BYTES[now]);
	double gpu = GPU_BYTES[now] + watch->ranks.gpu_spare;
	bool on_host = HOST_BYTES[kind] > host;

	if (!on_host && GPU_BYTES[kind] <= gpu)
		return true;
	if (!watch->warned && watch->samples > 0)
		watch->warning = xasprintf(
			"--auto cannot use '%s', which needs %s more %s memory per rank, "
			"because a rank can spare only %s; the run will be slower",
			choice->summary,
			units_show_bytes(count * (on_host ? HOST_BYTES : GPU_BYTES)[kind]).text,
			on_host ? "host" : "GPU",
			units_show_bytes(count * (on_host ? host : gpu)).text);
	watch->warned = watch->samples > 0;
	return false;
}

static void search(struct choice_watch *watch, uint64_t step, struct choice *out)
{
	struct choice_env env;
	SCOPED(choices_release) struct choices found = { 0 };

	watch->env.ending = is_ending(watch, step);
	if (choice_memory_doubts(watch->memory))
		watch->env.slowdown = 1;
	env = watch->env;
	env.compute_s = choice_watch_compute(watch);
	env.steps_left = fmax(steps_left(watch, step), 1);
	env.restart_s += 16 * watch->rtt_s; /* the collectives before the first step */
	env.revises = (watch->samples > 1 || watch->changes > 0) && !watch->links_changed;
	env.is_last = watch->changes + 1 >= MOST_CHANGES && !watch->must_switch;
	if (isfinite(watch->current.compute_s) && watch->current.world && !watch->must_switch)
		env.current = &watch->current;
	choice_search(&found, &env);
	while (!fits(watch, &found.entries[0])) {
		env.excludes[choice_kind(&found.entries[0])] = true;
		choices_release(&found);
		choice_search(&found, &env);
	}
	if (watch->current.world == 0 && watch->planned.world == env.world &&
	    choice_is_allowed(&watch->planned, &env) && fits(watch, &watch->planned)) {
		choice_copy(out, &watch->planned);
		watch->changes = step > 0 ? MOST_CHANGES - 1 : 0;
	} else {
		choice_copy(out, &found.entries[0]);
	}
	out->step = step;
	memcpy(watch->searched_s, watch->compute_s, (size_t)env.world * sizeof(double));
	watch->measured = watch->links_changed = watch->timed = watch->holds_shares = false;
	watch->searched_factor = watch->current.factor;
}

/* Updates what is expected of the current choice, by a new prediction if `best` has one. Long waits
 * stay unexpected, so that the links are measured. */
static void keep(struct choice_watch *watch, const struct choice *best)
{
	if (is_same(best, &watch->current)) {
		take(watch, best);
		return;
	}
	watch->current.step_s = watch->step_s;
	watch->current.compute_s = watch->slowest_s;
	watch->current.comm_s = watch->comm_s;
	if (watch->detector.slow == 0)
		watch->current.wait_s = watch->step_s - watch->slowest_s;
}

/* Adds the reason for the search, and an unexpected cost in quality that `next` lowers. */
static void explain(struct choice *next, const char *reason, const struct choice *current)
{
	SCOPED_FREE char *why = next->why;

	if (current->factor > NEW_FACTOR * fmax(current->prior_factor, next->factor))
		next->why = xasprintf("%s; the previous choice needed %.0f %% more steps; %s",
				      reason, 100 * (current->factor - 1), why);
	else
		next->why = xasprintf("%s; %s", reason, why);
}

enum choice_action choice_watch_judge(struct choice_watch *watch, uint64_t step, struct choice *out)
{
	bool links_changed = watch->links_changed;
	const char *reason;

	if (must_measure(watch, step))
		return CHOICE_MEASURE;
	allow_changes(watch);
	reason = reason_to_search(watch, step);
	if (!reason)
		return CHOICE_KEEP;
	search(watch, step, out);
	if ((is_same_method(out, &watch->current) && !shares_repay(watch, out)) ||
	    !repays(watch, out, step)) {
		keep(watch, out);
		choice_release(out);
		return CHOICE_KEEP;
	}
	if (*reason)
		explain(out, reason, &watch->current);
	if (links_changed)
		watch->detector.measurements = 0;
	watch->changes += watch->current.world > 0;
	watch->settles_at = watch->samples + ((size_t)2 << watch->changes);
	if (out->keeps) {
		watch->env.fewest = 0; /* in case the run continues on all hosts */
		return CHOICE_SWITCH;
	}
	take(watch, out);
	clear_sample(watch);
	watch->slow = watch->detector.slow = watch->detector.quick = 0;
	watch->step_s = 0;
	watch->switching = true;
	return CHOICE_SWITCH;
}

size_t choice_watch_interval(const struct choice_watch *watch)
{
	const struct choice *current = &watch->current;
	double seconds = fmax(1.5 * watch->rtt_s, RANK_S * watch->env.world);
	double step_s = fmax(current->step_s, watch->step_s);
	size_t period = current->period ? current->period : 1;

	return (size_t)ceil(fmin(fmax(seconds / step_s, 2), 1e4) / (double)period) * period;
}

const double *choice_watch_compute(const struct choice_watch *watch)
{
	return watch->samples ? watch->compute_s : NULL;
}

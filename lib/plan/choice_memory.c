/*
 * A setting's time is the median of its first samples since it last took effect, or a much lower
 * one later, because noise only adds. If steps become slower, all measured settings are assumed to
 * suffer alike, so a machine that becomes busy does not change their order.
 */
#include "lib/plan/choice_memory.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"

enum { RELIABLE = 3, WINDOW = 15 }; /* samples for the first median, and for later ones */

static const double FASTER = 1.15;	 /* ratio of step times that is worth a new search */
static const double SAME_WORK = 1.5;	 /* ratio of compute times that a setting may cause */
static const double HANDICAP = 1.5;	 /* of a setting that was no faster than a safer one */
static const double UNTRIED = 1.15;	 /* likewise, of an untried one after that has happened */
static const double LEAST_EXCESS = 0.02; /* of a step factor over 1; less is noise */
static const double LEAST_SCALE = 0.25;	 /* of the table's excess */
/* Links have changed if a transfer of the parameters differs by this ratio, and by this fraction of
 * a step. */
static const double LINKS_RATIO = 2, LINKS_OF_STEP = 0.25;

struct record {
	struct choice choice;  /* as predicted */
	double slowdown;       /* in that prediction */
	double step_s, wait_s; /* measured; NAN: unknown */
	double factor;	       /* likewise */
	bool futile;	       /* it has measured no faster than a safer setting */
};

struct choice_memory {
	struct record *records;
	size_t count;
	struct record *current; /* NULL: none yet */
	double steps_s[WINDOW], waits_s[WINDOW];
	size_t samples;	    /* of the current setting, since it took effect */
	double load_s;	    /* by which its latest median exceeds its time */
	double *transfer_s; /* [hosts] see transfer_times; on the links that the times are for */
};

/* Returns the time in which each host sends the parameters over its worst link. Caller frees. */
static double *transfer_times(const struct choice_env *env)
{
	const struct links *links = env->links;
	double *seconds = xcalloc(links->hosts, sizeof(*seconds));

	for (size_t host = 0; host < links->hosts; host++) {
		size_t other = links_slowest(links, host);

		if (other < links->hosts)
			seconds[host] = 2 * link_delay(links_pair(links, host, other)) +
					env->bytes / links_rate(links, host, other);
	}
	return seconds;
}

struct choice_memory *choice_memory_new(const struct choice_env *env)
{
	struct choice_memory *memory = xcalloc(1, sizeof(*memory));

	memory->transfer_s = transfer_times(env);
	return memory;
}

void choice_memory_free(struct choice_memory *memory)
{
	for (size_t i = 0; i < memory->count; i++)
		choice_release(&memory->records[i].choice);
	free(memory->records);
	free(memory->transfer_s);
	free(memory);
}

static struct record *find(const struct choice_memory *memory, const struct choice *choice)
{
	for (size_t i = 0; memory && !choice->keeps && i < memory->count; i++)
		if (memory->records[i].choice.world == choice->world &&
		    strcmp(memory->records[i].choice.settings, choice->settings) == 0)
			return &memory->records[i];
	return NULL;
}

void choice_memory_enter(struct choice_memory *memory, const struct choice *choice, double slowdown)
{
	struct record *record = find(memory, choice);

	if (record && record == memory->current && memory->samples > 0)
		return;
	if (!record) {
		memory->records = xgrow(memory->records, memory->count, sizeof(*record));
		record = &memory->records[memory->count++];
		*record = (struct record){ .step_s = NAN, .wait_s = NAN, .factor = NAN };
	}
	choice_release(&record->choice);
	choice_copy(&record->choice, choice);
	record->slowdown = slowdown;
	record->futile = false;
	memory->current = record;
	memory->samples = 0;
	memory->load_s = 0;
}

/* The lower one if there are two. */
static double median(const double *window, size_t samples)
{
	size_t count = numbers_min(samples, WINDOW);
	double sorted[WINDOW];

	memcpy(sorted, window, count * sizeof(*sorted));
	qsort(sorted, count, sizeof(*sorted), numbers_compare);
	return sorted[(count - 1) / 2];
}

/* A few steps are all that is known of a setting that was left early, but one that is in force can
 * wait for more. */
static bool is_timed(const struct choice_memory *memory, const struct record *record)
{
	return !isnan(record->step_s) && (record != memory->current || memory->samples >= RELIABLE);
}

/* Compares whole steps, unless computation has become slower for another reason. */
static bool is_no_faster(const struct record *record, const struct record *other)
{
	double compute_s = record->step_s - record->wait_s, other_s = other->step_s - other->wait_s;

	if (compute_s < SAME_WORK * other_s && other_s < SAME_WORK * compute_s)
		return record->step_s >= CHOICE_NO_GAIN * other->step_s;
	return record->step_s >= CHOICE_NO_GAIN * (compute_s + other->wait_s);
}

static bool is_safer(const struct choice *a, const struct choice *b)
{
	return a->level <= b->level && a->prior_factor < b->prior_factor;
}

static void mark_futile(struct choice_memory *memory)
{
	struct record *current = memory->current;

	current->futile = false;
	for (size_t i = 0; i < memory->count; i++) {
		struct record *other = &memory->records[i];

		if (!is_timed(memory, other))
			continue;
		if (is_safer(&other->choice, &current->choice))
			current->futile |= is_no_faster(current, other);
		else if (is_safer(&current->choice, &other->choice))
			other->futile |= is_no_faster(other, current);
	}
}

bool choice_memory_time(struct choice_memory *memory, double step_s, double compute_s)
{
	struct record *record = memory->current;
	double wait_s;
	bool is_faster;

	if (!record)
		return false;
	memory->steps_s[memory->samples % WINDOW] = step_s;
	memory->waits_s[memory->samples++ % WINDOW] = fmax(step_s - compute_s, 0);
	step_s = median(memory->steps_s, memory->samples);
	wait_s = median(memory->waits_s, memory->samples);
	is_faster = FASTER * step_s < record->step_s;
	if (memory->samples <= WINDOW || is_faster) {
		record->step_s = step_s;
		record->wait_s = wait_s;
	}
	memory->load_s = wait_s - record->wait_s;
	if (memory->samples < RELIABLE)
		return false;
	mark_futile(memory);
	return memory->samples == RELIABLE || memory->samples == WINDOW || is_faster;
}

void choice_memory_factor(struct choice_memory *memory, double factor)
{
	if (memory->current)
		memory->current->factor = factor;
}

bool choice_memory_links(struct choice_memory *memory, const struct choice_env *env, double step_s)
{
	SCOPED_FREE double *now = transfer_times(env);
	bool changed = false;

	for (size_t host = 0; host < env->links->hosts; host++) {
		double least = fmin(now[host], memory->transfer_s[host]);
		double most = fmax(now[host], memory->transfer_s[host]);

		changed |= most > LINKS_RATIO * least && most - least > LINKS_OF_STEP * step_s;
	}
	if (!changed)
		return false;
	free(memory->transfer_s);
	memory->transfer_s = TAKE(now);
	for (size_t i = 0; i < memory->count; i++) {
		memory->records[i].step_s = memory->records[i].wait_s = NAN;
		memory->records[i].futile = false;
	}
	memory->samples = 0;
	memory->load_s = 0;
	return true;
}

double choice_memory_wait(const struct choice_memory *memory)
{
	return memory->samples >= RELIABLE ? memory->current->wait_s + memory->load_s : NAN;
}

/* Predicted communication per step, by the links alone. */
static double traffic_of(const struct record *record)
{
	return record->choice.comm_s / record->slowdown;
}

bool choice_memory_doubts(const struct choice_memory *memory)
{
	for (size_t i = 0; i < memory->count; i++)
		if (memory->records[i].futile)
			return true;
	return false;
}

/* Returns the part of a measured wait that neither the links nor the slowdown explain, and that
 * `choice` would not hide behind its computation. */
static double excess_of(const struct record *record, const struct choice *choice,
			const struct choice_env *env)
{
	bool hides = choice->level > CHOICE_QUANTISED && record->choice.level <= CHOICE_QUANTISED;

	return record->wait_s + env->memory->load_s - record->choice.wait_s -
	       (hides ? choice->compute_s : 0) -
	       fmax((env->slowdown - record->slowdown) * traffic_of(record), 0);
}

/* Returns the wait that an untried setting is expected to have beyond its prediction. The measured
 * setting with the least communication gives the part that no setting avoids. The wait of the
 * setting in force falls at most in proportion to the communication. */
static double unexplained(const struct choice *choice, const struct choice_env *env)
{
	const struct choice_memory *memory = env->memory;
	const struct record *least = NULL;
	double seconds, part = 1;

	for (size_t i = 0; i < memory->count; i++) {
		const struct record *record = &memory->records[i];

		if (is_timed(memory, record) && (!least || traffic_of(record) < traffic_of(least)))
			least = record;
	}
	seconds = least ? fmax(excess_of(least, choice, env), 0) : 0;
	if (!memory->current || !is_timed(memory, memory->current))
		return seconds;
	if (!choice_memory_doubts(memory))
		part = fmin(choice->comm_s / env->slowdown / traffic_of(memory->current), 1);
	return fmax(seconds, part * excess_of(memory->current, choice, env));
}

/* Returns the measured extra steps relative to the table's, over the settings of a kind. */
static double factor_scale(const struct choice_memory *memory, enum choice_kind kind)
{
	double measured = 0, prior = 0;

	for (size_t i = 0; i < memory->count; i++) {
		if (isnan(memory->records[i].factor) ||
		    choice_kind(&memory->records[i].choice) != kind)
			continue;
		measured += memory->records[i].factor - 1;
		prior += memory->records[i].choice.prior_factor - 1;
	}
	return fmax(fmax(measured, LEAST_EXCESS) / fmax(prior, LEAST_EXCESS), LEAST_SCALE);
}

void choice_memory_correct(struct choice *choice, const struct choice_env *env)
{
	const struct choice_memory *memory = env->memory;
	const struct record *record = find(memory, choice);

	if (!memory)
		return;
	if (record && is_timed(memory, record))
		choice->step_s = choice->compute_s + fmax(record->wait_s + memory->load_s, 0);
	else
		choice->step_s += unexplained(choice, env);
	if (record && !isnan(record->factor))
		choice->factor = record->factor;
	else
		choice->factor =
			1 + (choice->prior_factor - 1) * factor_scale(memory, choice_kind(choice));
}

double choice_memory_handicap(const struct choice *choice, const struct choice_env *env)
{
	const struct record *record = find(env->memory, choice);

	if (!record && env->is_last &&
	    choice->prior_factor > env->memory->current->choice.prior_factor)
		return INFINITY;
	if (!record)
		return env->memory && choice_memory_doubts(env->memory) ? UNTRIED : 1;
	return record->futile ? HANDICAP : 1;
}

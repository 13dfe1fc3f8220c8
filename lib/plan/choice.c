/* Decisions of `--auto` as JSON and as text. */
#include "lib/plan/choice.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/fields.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"

enum { MOST_RANKS = 65535 };

const char *const choice_levels[] = { "exact", "quantised", "overlap", "stream", "sparse", NULL };

static const struct field fields[] = {
	JSON_FIELD(choice, summary, "summary"),
	JSON_FIELD(choice, why, "why"),
	JSON_FIELD(choice, settings, "settings"),
	JSON_FIELD(choice, step_s, "step_s", .fallback = NAN),
	JSON_FIELD(choice, compute_s, "compute_s", .fallback = NAN),
	JSON_FIELD(choice, comm_s, "comm_s", .fallback = NAN),
	JSON_FIELD(choice, period, "period", .fallback = 1),
	JSON_FIELD(choice, exact_s, "exact_s", .fallback = NAN),
	JSON_FIELD(choice, single_s, "single_s", .fallback = NAN),
	JSON_FIELD(choice, factor, "step_factor", .fallback = 1),
	{ 0 },
};

double choice_seconds(const struct choice *choice)
{
	return (choice->step_s + choice->pause_s) * choice->factor;
}

enum choice_kind choice_kind(const struct choice *choice)
{
	if (choice->level > CHOICE_QUANTISED)
		return CHOICE_WEIGHTS;
	return strstr(choice->settings, "compress=powersgd") ? CHOICE_FACTORS : CHOICE_GRADIENTS;
}

enum choice_level choice_safer_level(const struct choice *choice)
{
	return choice_kind(choice) == CHOICE_FACTORS ? CHOICE_QUANTISED : choice->level - 1;
}

struct json *choice_json(const struct choice *choice)
{
	struct json *json = json_object_new(), *keeps = json_array_new();

	for (int rank = 0; choice->keeps && rank < choice->world; rank++)
		if (choice->keeps[rank])
			json_add_count(keeps, NULL, (uint64_t)rank);
	json_add_count(json, "step", choice->step);
	json_add_count(json, "ranks", (uint64_t)choice->world);
	json_add_text(json, "level", choice_levels[choice->level]);
	json_add_text(json, "max_level", choice_levels[choice->most]);
	fields_add_json(json, fields, choice);
	if (choice->prior_factor >= 1 && choice->prior_factor != choice->factor)
		json_add_real(json, "prior_factor", choice->prior_factor);
	json_add_counts(json, "shares", choice->shares, choice->shares ? (size_t)choice->world : 0);
	json_add(json, "keeps", keeps);
	if (choice->plan.schedule.phases)
		json_add(json, "plan", plan_json(&choice->plan));
	return json;
}

static int read_level(enum choice_level *out, const struct json *json, const char *key,
		      struct error *err)
{
	const char *name = json_get_text(json, key);

	for (*out = 0; name && *out < CHOICE_LEVELS; (*out)++)
		if (strcmp(name, choice_levels[*out]) == 0)
			return 0;
	return error_set(err, "'%s' is missing or unknown", key);
}

static int read_ranks(struct choice *out, const struct json *json, struct error *err)
{
	const struct json *shares = json_get(json, "shares"), *keeps = json_get(json, "keeps");
	uint64_t world = json_get_count(json, "ranks", 0);

	if (world == 0 || world > MOST_RANKS)
		return error_set(err, "'ranks' must be between 1 and %d", MOST_RANKS);
	out->world = (int)world;
	if (json_size(shares) && json_size(shares) != world)
		return error_set(err, "'shares' must have one number for each rank");
	out->shares = json_size(shares) ? xcalloc(world, sizeof(*out->shares)) : NULL;
	for (size_t i = 0; i < json_size(shares); i++)
		out->shares[i] = json_count(json_at(shares, i), 0);
	out->keeps = json_size(keeps) ? xcalloc(world, sizeof(*out->keeps)) : NULL;
	for (size_t i = 0; i < json_size(keeps); i++) {
		uint64_t rank = json_count(json_at(keeps, i), world);

		if (rank >= world)
			return error_set(err, "'keeps' lists a rank that does not exist");
		out->keeps[rank] = true;
	}
	if (json_get(json, "plan") && plan_from_json(&out->plan, json_get(json, "plan"), err) < 0)
		return -1;
	if (out->plan.schedule.world > out->world) /* a script's hosts may be the replicas */
		return error_set(err, "its groups are for another number of ranks");
	return 0;
}

int choice_from_json(struct choice *out, const struct json *json, struct error *err)
{
	*out = (struct choice){ .step = json_get_count(json, "step", 0) };
	fields_get_json(out, fields, json);
	out->prior_factor = json_get_real(json, "prior_factor", out->factor);
	out->wait_s = isnan(out->step_s) ? out->comm_s : out->step_s - out->compute_s;
	if (!out->settings || !out->summary || !out->why)
		error_set(err, "'%s' is missing",
			  !out->settings  ? "settings"
			  : !out->summary ? "summary"
					  : "why");
	else if (read_ranks(out, json, err) == 0 &&
		 read_level(&out->level, json, "level", err) == 0 &&
		 read_level(&out->most, json, "max_level", err) == 0)
		return 0;
	choice_release(out);
	return error_prefix(err, "invalid decision");
}

void choice_describe(const struct choice *choice, struct buf *out)
{
	buf_addf(out, "%s (%s)", choice->summary, choice->why);
	if (isfinite(choice->step_s)) {
		buf_addf(out, "; predicted %s per step", units_show_step(choice->step_s).text);
		if (choice->exact_s > 1.05 * choice->step_s)
			buf_addf(out, ", uncompressed bsp %s",
				 units_show_step(choice->exact_s).text);
		if (choice->single_s > 1.05 * choice->step_s)
			buf_addf(out, ", one host %s", units_show_step(choice->single_s).text);
	}
	if (choice->factor >= CHOICE_FREE)
		buf_addf(out, "; expect about %.0f %% more steps for the same loss",
			 100 * (choice->factor - 1));
	else
		buf_addf(out, "; no loss of quality expected");
}

/* `why` is "[TRIGGER; ]bottleneck: LINK, RATE[, crossed by ...]", or free text. */
static int reason_length(const char *why)
{
	const char *detail = strstr(why, ", crossed by");
	size_t length = strcspn(why, ";");

	return (int)(detail && (size_t)(detail - why) < length ? (size_t)(detail - why) : length);
}

void choice_brief(const struct choice *choice, size_t width, struct buf *out)
{
	const char *summary = choice->summary, *delay = strstr(summary, ", delay ");
	int reason = reason_length(choice->why);
	SCOPED_BUF struct buf text = { 0 }, cost = { 0 };

	buf_addf(&text, "%.*s", (int)(delay ? (size_t)(delay - summary) : strlen(summary)),
		 summary);
	if (delay)
		buf_addf(&text, "%s", delay + 1 + strcspn(delay + 1, ","));
	if (choice->factor >= CHOICE_FREE)
		buf_addf(&cost, "; %.0f %% more steps", 100 * (choice->factor - 1));
	if (text.length + (size_t)reason + strlen(" ()") + cost.length <= width)
		buf_addf(&text, " (%.*s)", reason, choice->why);
	while (text.length + cost.length > width && strrchr(buf_text(&text), ',')) {
		SCOPED_FREE char *whole = buf_take(&text);

		buf_addf(&text, "%.*s", (int)(strrchr(whole, ',') - whole), whole);
	}
	buf_addf(out, "%s%s", buf_text(&text), buf_text(&cost));
}

bool choice_has_order(const struct choice *choice)
{
	return choice->plan.schedule.phases && choice->plan.kind == PLAN_RING;
}

void choice_flags(const struct choice *choice, struct buf *out)
{
	for (const char *at = choice->settings; *at; at += strspn(at, " ")) {
		int length = (int)strcspn(at, " ");
		const char *quote = memchr(at, '[', (size_t)length) ? "'" : "";

		buf_addf(out, "%s--set %s%.*s%s", at == choice->settings ? "" : " ", quote, length,
			 at, quote);
		at += length;
	}
	if (choice_has_order(choice))
		buf_addf(out, " --set sync.order=planned");
	if (choice->shares)
		buf_addf(out, " --set train.share=measured");
}

void choice_of_plan(struct choice *out, const struct plan *plan, int world, const char *why)
{
	*out = (struct choice){ .world = world,
				.settings = xstrdup(""),
				.summary = xstrdup(plan ? plan->name : "allreduce, given order"),
				.why = xstrdup(why),
				.step_s = plan ? plan->step_s : NAN,
				.exact_s = NAN,
				.single_s = NAN,
				.compute_s = NAN,
				.comm_s = NAN,
				.period = 1,
				.factor = plan ? fmax(plan->factor, 1) : 1 };
	if (plan)
		plan_copy(&out->plan, plan);
}

static void *copy_array(const void *from, size_t bytes)
{
	return from ? memcpy(xmalloc(bytes), from, bytes) : NULL;
}

void choice_copy(struct choice *to, const struct choice *from)
{
	*to = *from;
	to->settings = xstrdup(from->settings);
	to->summary = xstrdup(from->summary);
	to->why = xstrdup(from->why);
	to->shares = copy_array(from->shares, (size_t)from->world * sizeof(*from->shares));
	to->keeps = copy_array(from->keeps, (size_t)from->world * sizeof(*from->keeps));
	if (from->plan.schedule.phases)
		plan_copy(&to->plan, &from->plan);
}

void choice_copy_kept(struct choice *to, const struct choice *from)
{
	struct choice kept = *from;
	char *method = strstr(from->summary, ", "); /* follows "N hosts" */

	kept.summary = method ? method + 2 : from->summary;
	kept.keeps = NULL;
	choice_copy(to, &kept);
	to->world = 0;
	for (int rank = 0; rank < from->world; rank++) {
		if (to->shares)
			to->shares[to->world] = from->shares[rank];
		to->world += from->keeps[rank];
	}
}

void choice_release(struct choice *choice)
{
	fields_release(choice, fields);
	free(choice->shares);
	free(choice->keeps);
	plan_release(&choice->plan);
	*choice = (struct choice){ 0 };
}

void choices_add(struct choices *choices, const struct choice *choice)
{
	choices->entries = xgrow(choices->entries, choices->count, sizeof(*choice));
	choice_copy(&choices->entries[choices->count++], choice);
}

struct json *choices_json(const struct choices *choices)
{
	struct json *json = json_array_new();

	for (size_t i = 0; i < choices->count; i++)
		json_add(json, NULL, choice_json(&choices->entries[i]));
	return json;
}

/* The caller releases `out`, also after an error. */
int choices_from_json(struct choices *out, const struct json *json, struct error *err)
{
	*out = (struct choices){ 0 };
	for (size_t i = 0; i < json_size(json); i++) {
		struct choice choice;

		if (choice_from_json(&choice, json_at(json, i), err) < 0)
			return -1;
		ARRAY_APPEND(out->entries, out->count, choice);
		if (i > 0 && choice.step < out->entries[i - 1].step)
			return error_set(err, "the decisions are not in the order of their steps");
	}
	return 0;
}

const struct choice *choices_at(const struct choices *choices, uint64_t step)
{
	for (size_t i = choices->count; i-- > 0;)
		if (choices->entries[i].step <= step)
			return &choices->entries[i];
	return NULL;
}

void choices_release(struct choices *choices)
{
	for (size_t i = 0; i < choices->count; i++)
		choice_release(&choices->entries[i]);
	free(choices->entries);
	*choices = (struct choices){ 0 };
}

const struct choice *choices_baseline(const struct choices *choices)
{
	for (size_t i = 1; i < choices->count; i++)
		if (choices->entries[i].level == CHOICE_EXACT && !choices->entries[i].keeps)
			return &choices->entries[i];
	return &choices->entries[0];
}

char *choice_speedup(const struct choice *best, double step_s, double least, double most)
{
	double auto_s = best->step_s * best->factor;
	bool single = best->single_s <= auto_s;
	double gain = step_s / (single ? best->single_s : auto_s), unit;

	if (!isfinite(gain) || gain < least)
		return NULL;
	gain = fmin(gain, most);
	if (single && gain > 10) /* so short a computation is timed too roughly for a figure */
		return xstrdup("one host alone would be over 10 times faster");
	unit = pow(10, floor(log10(gain)) - 1); /* two significant digits */
	gain = fmin(round(gain / unit), floor(most / unit)) * unit;
	return xasprintf("%s would be about %.*f times faster",
			 single ? "one host alone" : "--auto", gain < 10, gain);
}

/* The history of a run with `--auto`, and its JSON form. */
#include "cmd/train/auto/decisions.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/plan_label.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "lib/config/words.h"
#include "lib/system/log.h"

enum { LINE = 71 }; /* 80 columns, less the "dstrain: " of the log */

struct choice decision_exact(uint64_t step, size_t world, enum choice_level most)
{
	static char settings[] = "sync=bsp compress=none", summary[] = "exact sums",
		    why[] = "all ranks are on one host";

	return (struct choice){ .step = step,
				.world = (int)world,
				.most = most,
				.settings = settings,
				.step_s = NAN,
				.exact_s = NAN,
				.single_s = NAN,
				.factor = 1,
				.summary = summary,
				.why = why };
}

bool decision_restarts(const struct decision *decision)
{
	return decision->choice.keeps || decision->diverged || decision->returns;
}

bool decision_is_for(const struct decision *decision, char *const *hosts, size_t world)
{
	return words_equal(decision->hosts, (size_t)decision->choice.world, hosts, world);
}

bool decision_keeps_hosts(const struct decision *decision)
{
	const bool *keeps = decision->choice.keeps;
	bool differ = false;

	for (int rank = 1; rank < decision->choice.world; rank++) {
		if (keeps[rank] == keeps[rank - 1])
			continue;
		if (strcmp(decision->hosts[rank], decision->hosts[rank - 1]) == 0)
			return false;
		differ = true;
	}
	return differ;
}

/* Appends the hosts that train after the decision, as "[a, b]". */
static void add_kept(const struct decision *decision, struct buf *out)
{
	const char *last = NULL;

	buf_addf(out, "[");
	for (int rank = 0; rank < decision->choice.world; rank++) {
		if ((decision->choice.keeps && !decision->choice.keeps[rank]) ||
		    (last && strcmp(last, decision->hosts[rank]) == 0))
			continue;
		buf_addf(out, "%s", last ? ", " : "");
		last = decision->hosts[rank];
		setting_print_value(out, last);
	}
	buf_addf(out, "]");
}

/* True if the run has trained with unequal shares before its last decision. */
static bool had_shares(const struct decisions *decisions)
{
	for (size_t i = 0; i + 1 < decisions->count; i++)
		if (decisions->entries[i].choice.shares && !decisions->entries[i].choice.keeps)
			return true;
	return false;
}

/* True if only details differ, such as the groups, the collective, or shares that have been
 * unequal before. A higher cost in quality is never a repetition. */
static bool repeats(const struct decisions *decisions)
{
	const struct decision *decision = decisions_last(decisions), *before = decision - 1;
	bool same = strcmp(decision->choice.settings, before->choice.settings) == 0;

	return !decision_restarts(decision) && !decision_restarts(before) &&
	       decision->choice.factor < CHOICE_FREE * before->choice.factor &&
	       decision_is_for(before, decision->hosts, (size_t)decision->choice.world) &&
	       ((same && had_shares(decisions)) ||
		strcmp(decision->choice.summary, before->choice.summary) == 0);
}

void decisions_log(const struct decisions *decisions)
{
	const struct decision *decision = decisions_last(decisions);
	SCOPED_BUF struct buf text = { 0 };
	struct choice shown = decision->choice;
	SCOPED_FREE char *why = plan_label(shown.why);
	size_t drops = 0;

	shown.why = why;
	buf_addf(&text, "auto: step %llu: ", (unsigned long long)decision->choice.step);
	choice_brief(&shown, LINE - text.length, &text);
	if (decisions->count > 1 && repeats(decisions))
		log_debug("%s", buf_text(&text));
	else
		log_info("%s", buf_text(&text));
	if (decision->choice.shares && !decision->choice.keeps && !had_shares(decisions) &&
	    !strstr(buf_text(&text), CHOICE_SHARES_TEXT))
		log_info("auto: faster ranks now get larger shares of each batch");
	for (size_t i = 0; i < decisions->count; i++)
		drops += decisions->entries[i].choice.keeps != NULL;
	if (decision->choice.keeps && drops == 1)
		log_info("auto: to keep all hosts, set plan.drop_hosts=no");
}

static struct json *json_of(const struct decision *decision, bool groups, bool subset)
{
	struct choice choice = decision->choice;
	struct json *json;
	SCOPED_BUF struct buf text = { 0 }, flags = { 0 };

	if (!groups)
		choice.plan = (struct plan){ 0 };
	json = choice_json(&choice);
	json_add_texts(json, "hosts", decision->hosts, (size_t)choice.world);
	if (decision->restarted)
		json_add_count(json, "restart_step", decision->restart_step);
	if (decision->diverged)
		json_add_bool(json, "diverged", true);
	if (decision->returns)
		json_add_bool(json, "returns", true);
	if (decision->diverged || decision->returns)
		buf_addf(&text, "%s (%s)", choice.summary, choice.why);
	else
		choice_describe(&choice, &text);
	json_add_text(json, "text", buf_text(&text));
	choice_flags(&decision->choice, &flags);
	if (subset || choice.keeps) {
		buf_addf(&flags, "%s--set 'plan.hosts=", flags.length ? " " : "");
		add_kept(decision, &flags);
		buf_addf(&flags, "'");
	}
	json_add_text(json, "flags", buf_text(&flags));
	return json;
}

struct json *decision_json(const struct decision *decision, bool groups)
{
	return json_of(decision, groups, false);
}

struct decision *decisions_add(struct decisions *decisions, const struct choice *choice,
			       char *const *hosts)
{
	struct decision *added;

	decisions->entries = xgrow(decisions->entries, decisions->count, sizeof(*added));
	added = &decisions->entries[decisions->count++];
	*added = (struct decision){ .hosts = xcalloc((size_t)choice->world, sizeof(char *)) };
	choice_copy(&added->choice, choice);
	for (int rank = 0; rank < choice->world; rank++)
		added->hosts[rank] = xstrdup(hosts[rank]);
	return added;
}

struct decision *decisions_last(const struct decisions *decisions)
{
	return decisions->count ? &decisions->entries[decisions->count - 1] : NULL;
}

void decisions_remove(struct decisions *decisions, struct decision *decision)
{
	texts_free(decision->hosts, (size_t)decision->choice.world);
	choice_release(&decision->choice);
	memmove(decision, decision + 1,
		(size_t)(decisions_last(decisions) - decision) * sizeof(*decision));
	decisions->count--;
}

void decisions_trim(struct decisions *decisions, uint64_t step)
{
	while (decisions->count && decisions_last(decisions)->choice.step > step)
		decisions_remove(decisions, decisions_last(decisions));
}

struct json *decisions_json(const struct decisions *decisions, bool groups)
{
	struct json *json = json_array_new();
	bool subset = false;

	for (size_t i = 0; i < decisions->count; i++) {
		subset &= !decisions->entries[i].returns;
		json_add(json, NULL, json_of(&decisions->entries[i], groups, subset));
		subset |= decisions->entries[i].choice.keeps != NULL;
	}
	return json;
}

static int add_read(struct decisions *decisions, const struct json *json, uint64_t first_step,
		    struct error *err)
{
	const struct json *hosts = json_get(json, "hosts");
	const struct decision *last = decisions_last(decisions);
	struct decision *added;
	SCOPED_FREE char **names = NULL;
	SCOPED(choice_release) struct choice choice = { 0 };
	size_t named = 0;

	if (choice_from_json(&choice, json, err) < 0)
		return -1;
	/* A fallback comes after the checkpoint to which it returns. */
	if (choice.step + json_get_bool(json, "diverged", false) < first_step)
		return 0;
	if (last && last->choice.step > choice.step)
		return error_set(err, "the decisions are not in the order of their steps");
	for (const char *name; (name = json_text(json_at(hosts, named)));)
		ARRAY_APPEND(names, named, (char *)(uintptr_t)name);
	if (named != (size_t)choice.world)
		return error_set(err, "invalid decision: 'hosts' must name the host of each rank");
	added = decisions_add(decisions, &choice, names);
	added->diverged = json_get_bool(json, "diverged", false);
	added->returns = json_get_bool(json, "returns", false);
	added->restart_step = json_get_count(json, "restart_step", 0);
	added->restarted = json_get(json, "restart_step") && decision_restarts(added);
	return 0;
}

int decisions_read(struct decisions *decisions, const struct json *array, uint64_t first_step,
		   struct error *err)
{
	for (size_t i = 0; i < json_size(array); i++)
		if (add_read(decisions, json_at(array, i), first_step, err) < 0)
			return -1;
	return 0;
}

void decisions_release(struct decisions *decisions)
{
	while (decisions->count)
		decisions_remove(decisions, decisions_last(decisions));
	free(decisions->entries);
	*decisions = (struct decisions){ 0 };
}

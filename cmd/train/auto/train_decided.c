/* Validates, logs and records the new decisions of a run with `--auto`, and their links. */
#include "cmd/train/auto/state.h"

#include "cmd/recipe/job_load.h"
#include "cmd/train/attempt/attempt.h"
#include "cmd/train/auto/train_fewer.h"
#include "cmd/train/plan/train_diagram.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train_files.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/rack_names.h"
#include "lib/links/segment_index.h"
#include "lib/metrics/metrics.h"
#include "lib/provision/connection/routes.h"
#include "lib/rundir/run_file.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define ROUNDING 1e-6 /* relative error of a rate that has passed through JSON */

int auto_write_plan(const struct train *train, struct error *err)
{
	SCOPED_JSON struct json *json = json_object_new();

	json_add_text(json, "kind", TRAIN_PLAN_AUTO);
	if (job_kind(&train->load->job)->divides_batch)
		json_add_count(json, "batch", train->load->job.params.batch);
	json_add(json, "decisions", decisions_json(&train_auto_of(train)->decisions, true));
	return run_file_write_json(train->rundir.path, RUNDIR_PLAN, json, err);
}

void auto_write_rows(struct train *train)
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

struct decision *auto_add_decision(struct train *train, const struct choice *choice)
{
	SCOPED(opt_texts_release) struct opt_texts hosts = train_rank_hosts(train);

	return decisions_add(&train_auto_of(train)->decisions, choice, hosts.values);
}

static void store_kept(struct train *train, const struct decision *decision)
{
	train_subset_store(&train->subset, decision->hosts, decision->choice.keeps,
			   (size_t)decision->choice.world);
}

void auto_begin(struct train *train)
{
	SCOPED(choice_release) struct choice choice = { 0 };
	struct decision *added;

	if (train_auto_of(train)->cached_s > 0)
		network_log_reuse(train_auto_of(train)->cached_s);
	if (!train_fewer_choose(train, &choice))
		return;
	added = auto_add_decision(train, &choice);
	decisions_log(&train_auto_of(train)->decisions);
	store_kept(train, added);
	train_subset_apply(&train->subset);
	train_auto_of(train)->shrunk = true;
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
	struct decision *added = auto_add_decision(train, choice);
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
	if (auto_write_plan(train, &err) < 0 || (choice->keeps && train_record(train, &err) < 0))
		log_warn("%s", err.text);
	auto_write_rows(train);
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
	routes_mark_links(train->files.routes, &reported);
	name_racks(train, &reported, choice);
	if (!train->load->job.params.emulate && roles[train->role].records &&
	    has_changed(links, &reported))
		network_remember(&reported, &train->hosts, train->files.routes, true);
	if (network_take_rates(links, &reported, err) < 0)
		return -1;
	links_release(&train_auto_of(train)->known);
	links_copy(&train_auto_of(train)->known, links);
	if (train_plan_write_links(train, links, &failure) < 0)
		log_warn("%s", failure.text);
	return 0;
}

int auto_take_decision(void *arg, const struct json *message, struct error *err)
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

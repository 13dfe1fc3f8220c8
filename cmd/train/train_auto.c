/* Passes links and earlier decisions to the ranks of a run with `--auto`, and records new ones. */
#include "cmd/train/train_auto.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/train/job_load.h"
#include "cmd/train/job_record.h"
#include "cmd/train/train.h"
#include "cmd/train/train_network.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/metrics/metrics.h"
#include "lib/plan/choice_search.h"
#include "lib/rundir/layout.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/job/job_auto.h"

static struct json *read_record(const struct train *train, const char *name)
{
	char *path = rundir_file(&train->rundir, name);
	struct json *json = file_read_json(path, SIZE_MAX);

	free(path);
	return json;
}

/* A checkpoint has the decisions that led to it. Later ones matter to commands, and to workers that
 * have outlived their orchestrator. */
int train_auto_restore(struct train *train, struct error *err)
{
	struct train_auto *state = &train->adaptive;
	struct json *plan = read_record(train, RUNDIR_PLAN);
	struct json *links = read_record(train, RUNDIR_LINKS);
	struct error ignored; /* the ranks measure the links again */
	int status = decisions_read(&state->decisions, train->restore.decisions, 0, err);

	if (status < 0)
		error_prefix(err, "%s", train->restore_dir);
	else if (decisions_read(&state->decisions, json_get(plan, "decisions"),
				train->restore_dir ? train->restore.step + 1 : 0, err) < 0)
		status = error_prefix(err, "%s/%s", train->rundir.path, RUNDIR_PLAN);
	state->replans = job_record_is_set(train->load, "plan") ||
			 job_record_is_set(train->load, "transport");
	if (links && !job_record_is_set(train->load, "plan.links") &&
	    !job_record_is_set(train->load, "transport"))
		links_from_json(&state->known, links, &ignored);
	json_free(plan);
	json_free(links);
	return status;
}

/* Compute times are for an equal share of the batch, and so only for the same hosts. */
static int take_links(struct links *links, const struct links *from, struct error *err)
{
	struct links chosen;

	if (links_select(&chosen, from, (const char *const *)links->names, links->hosts, err) < 0)
		return -1;
	if (chosen.hosts != from->hosts) {
		free(chosen.compute_s);
		chosen.compute_s = NULL;
	}
	links_release(links);
	*links = chosen;
	return 0;
}

/* Leaves the rates unknown if no source has them. */
static int find_rates(struct train *train, struct links *links, struct error *err)
{
	const struct job *job = &train->load->job;
	struct links all = { 0 };
	int status;

	if (take_links(links, &train->adaptive.known, err) == 0)
		return 0;
	status = train_links_given(train, &all, err);
	if (status == 0 && all.hosts && take_links(links, &all, err) < 0)
		status = error_prefix(err, "%s", job->plan.links);
	if (job_adopts(job)) { /* a file of links may have the times of another model */
		free(links->compute_s);
		links->compute_s = NULL;
	}
	links_release(&all);
	return status;
}

int train_auto_links(struct train *train, struct error *err)
{
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	size_t world = hosts_slots(&train->hosts), count = 0;
	char **names = train_network_names(train);
	const char **hosts = xcalloc(world, sizeof(*hosts));

	rank_plan_release(rank_plan);
	rank_plan->host_of = xcalloc(world, sizeof(*rank_plan->host_of));
	for (size_t rank = 0; rank < world; rank++) {
		if (count == 0 || strcmp(hosts[count - 1], names[rank]) != 0)
			hosts[count++] = names[rank];
		rank_plan->host_of[rank] = (int)count - 1;
	}
	train->adaptive.plain = count < 2;
	if (count >= 2) {
		rank_plan->world = (int)world;
		links_init(&rank_plan->links, hosts, count);
	}
	free(hosts);
	train_network_free(names, world);
	return count < 2 ? 0 : find_rates(train, &rank_plan->links, err);
}

static int write_json(const struct train *train, const char *name, struct json *json,
		      struct error *err)
{
	struct buf text = { 0 };
	int status;

	json_print(json, 2, &text);
	status = rundir_write(&train->rundir, name, text.data, text.length, err);
	buf_release(&text);
	json_free(json);
	return status;
}

static int write_plan(const struct train *train, struct error *err)
{
	struct json *json = json_object_new();

	json_add_text(json, "kind", TRAIN_PLAN_AUTO);
	if (!job_adopts(&train->load->job))
		json_add_count(json, "batch", train->load->job.params.batch);
	json_add(json, "decisions", decisions_json(&train->adaptive.decisions, true));
	return write_json(train, RUNDIR_PLAN, json, err);
}

static void log_decision(const struct decision *decision)
{
	struct buf text = { 0 };

	choice_describe(&decision->choice, &text);
	log_info("auto: step %llu: %s", (unsigned long long)decision->choice.step, buf_text(&text));
	buf_release(&text);
}

/* Exact sums, without predictions. Its texts are borrowed. */
static struct choice exact_choice(uint64_t step, size_t world, enum choice_level most)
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

/* True if the ranks can continue with this decision. */
static bool still_applies(const struct train *train, const struct decision *decision,
			  char *const *hosts)
{
	const struct choice *choice = &decision->choice;
	struct choice_env env;
	size_t batch = 0;

	job_choice_inputs(&train->load->job, 0, &env);
	for (int rank = 0; choice->shares && rank < choice->world; rank++)
		batch += choice->shares[rank];
	return !train->adaptive.replans && !decision_restarts(decision) &&
	       decision_is_for(decision, hosts, hosts_slots(&train->hosts)) &&
	       choice->level <= env.most && (!choice->shares || batch == env.batch);
}

/* A command counts its steps from 0 at every start. A decision for one rank makes the ranks decide
 * again (see struct rank_plan). */
static void pass_decisions(struct train *train, char *const *hosts)
{
	const struct job *job = &train->load->job;
	const struct decisions *decisions = &train->adaptive.decisions;
	const struct decision *last = decisions_last(decisions);
	struct choices *choices = &train->plan.rank_plan.choices;
	struct choice marker;

	if (!last)
		return;
	for (size_t i = job_adopts(job) ? decisions->count - 1 : 0; i < decisions->count; i++)
		choices_add(choices, &decisions->entries[i].choice);
	if (job_adopts(job))
		choices->entries[0].step = 0;
	if (still_applies(train, last, hosts))
		return;
	marker = exact_choice(choices->entries[choices->count - 1].step, 1, last->choice.most);
	if (train->adaptive.replans && job_record_is_set(train->load, "plan.max_level"))
		marker.most = (enum choice_level)job->plan.max_level;
	choices_add(choices, &marker);
}

/* Ends the last decision, whose state the checkpoints of a run on one host do not have. */
static void note_plain(struct train *train, uint64_t step, char *const *hosts)
{
	struct decisions *decisions = &train->adaptive.decisions;
	const struct decision *last = decisions_last(decisions);
	struct choice choice;

	if (!last || last->choice.keeps ||
	    strcmp(last->hosts[0], last->hosts[last->choice.world - 1]) == 0)
		return;
	choice = exact_choice(step, hosts_slots(&train->hosts), last->choice.most);
	log_decision(decisions_add(decisions, &choice, hosts));
}

int train_auto_prepare(struct train *train, struct error *err)
{
	struct train_auto *state = &train->adaptive;
	uint64_t step = job_adopts(&train->load->job) ? train->totals.step : train->restore.step;
	char **hosts = train_network_names(train);
	int status = 0;

	decisions_trim(&state->decisions, step);
	if (state->plain)
		note_plain(train, step, hosts);
	else
		pass_decisions(train, hosts);
	state->replans = false;
	train_network_free(hosts, hosts_slots(&train->hosts));
	if (!state->plain)
		status = write_json(train, RUNDIR_LINKS, links_json(&train->plan.rank_plan.links),
				    err);
	if (status == 0 && (!state->plain || state->decisions.count))
		status = write_plan(train, err);
	return status;
}

void train_auto_recipe(const struct train *train, struct settings *recipe)
{
	if (!train->adaptive.plain)
		return;
	setting_replace(settings_find(recipe, "sync.strategy"), "bsp");
	setting_replace(settings_find(recipe, "compress.scheme"), "none");
}

static int write_row(const struct train *train, const struct decision *decision, struct error *err)
{
	struct json *row = json_object_new(), *json = decision_json(decision, false);
	int status;

	json_add_text(row, "kind", "decision");
	for (size_t i = 0; i < json_size(json); i++)
		json_copy_member(row, json, json_key_at(json, i));
	json_add_real(row, "time", clock_wall());
	status = metrics_write(train->metrics, row, err);
	json_free(json);
	json_free(row);
	return status;
}

/* A file that cannot be written does not end the run: the checkpoints have the decisions too. */
static void record(struct train *train, const struct choice *choice)
{
	char **hosts = train_network_names(train);
	const struct decision *added = decisions_add(&train->adaptive.decisions, choice, hosts);
	struct error err;

	train_network_free(hosts, hosts_slots(&train->hosts));
	log_decision(added);
	if (write_plan(train, &err) < 0 || write_row(train, added, &err) < 0)
		log_warn("%s", err.text);
}

static int check_choice(const struct train *train, const struct choice *choice, struct error *err)
{
	const struct decision *last = decisions_last(&train->adaptive.decisions);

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

static int take_reported(struct train *train, const struct json *json, struct error *err)
{
	struct links *links = &train->plan.rank_plan.links, reported;
	struct error failure;
	int status;

	if (!json)
		return error_set(err, "its links are missing");
	if (links_from_json(&reported, json, err) < 0)
		return -1;
	status = take_links(links, &reported, err);
	links_release(&reported);
	if (status < 0)
		return -1;
	links_release(&train->adaptive.known);
	links_copy(&train->adaptive.known, links);
	if (write_json(train, RUNDIR_LINKS, links_json(links), &failure) < 0)
		log_warn("%s", failure.text);
	return 0;
}

int train_auto_take(struct train *train, const struct json *message, uint64_t steps_before,
		    struct error *err)
{
	struct choice choice;
	int status = choice_from_json(&choice, json_get(message, "decision"), err);

	choice.step += steps_before;
	if (status == 0 && (check_choice(train, &choice, err) < 0 ||
			    take_reported(train, json_get(message, "links"), err) < 0))
		status = error_prefix(err, "invalid decision");
	if (status == 0)
		record(train, &choice);
	choice_release(&choice);
	return status;
}

void train_auto_release(struct train_auto *state)
{
	decisions_release(&state->decisions);
	links_release(&state->known);
}

/*
 * AdaNet (Cortes et al., ICML 2017), with independently trained candidates and scalar mixture
 * weights as in Weill et al., 2019. Each iteration is an ordinary sweep. The choices depend only on
 * its finished runs, so an interrupted search resumes without a state of its own.
 */
#include "cmd/sweep/adanet.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/next_commands.h"
#include "cmd/cli/output.h"
#include "cmd/cli/scores.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "cmd/sweep/ensemble.h"
#include "cmd/sweep/mixture.h"
#include "cmd/sweep/sweep_grid.h"
#include "cmd/sweep/sweep_run.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/config/grid.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "runtime/data/schema/stored.h"
#include "runtime/job/class_weights.h"
#include "runtime/job/conflicts.h"

#define LEAST_GAIN 1e-3 /* relative decrease of the objective that counts as an improvement */

struct search {
	const struct sweep_flags *flags;
	const struct settings *grid;
	struct job_load load; /* the first combination of the grid */
	struct dataset train;
	struct class_weights *class_weights;
	struct mixture_data data;
	const char *loss;
	char *dir;
	struct buf hidden;  /* widths of the last member, as "64,64"; empty: the grid is used */
	const char *width;  /* of each added layer */
	struct sweep first; /* iteration 1, whose inputs all later ones must have */
	struct member members[MIXTURE_MEMBERS];
	struct mixture mixture;
	struct json *iterations;
	const char *stopped; /* why the ensemble stopped growing; NULL: it has not */
};

static int check_grid(const struct settings *grid, struct error *err)
{
	static const char *const fixed[] = { "seed", "data", "model.seed_offset",
					     "train.class_weights" };

	for (size_t k = 0; k < grid->count; k++)
		for (size_t i = 0; i < ARRAY_SIZE(fixed); i++)
			if (grid->entries[k].count > 1 &&
			    strncmp(grid->entries[k].key, fixed[i], strlen(fixed[i])) == 0)
				return error_set(err,
						 "--adanet needs the same %s for all candidates; "
						 "give it one value",
						 grid->entries[k].key);
	return 0;
}

static int check_job(const struct job *job, struct error *err)
{
	if (job->layers.ensemble)
		return error_set(err,
				 "--adanet needs a model.preset or model.layers; compare other "
				 "models with a sweep without --adanet");
	return conflicts_check(job, FEATURE(ADANET), err);
}

/* The first candidate determines the loss and the number of outputs. */
static int check_model(struct search *search, const struct model *model, struct error *err)
{
	const char *loss = model_loss_name(model);
	struct model_row row;
	size_t width = 0;

	for (size_t i = 0; model_row(model, i, &row); i++)
		width = shape_count(&row.output);
	if (strcmp(loss, "softmax_cross_entropy") != 0 && strcmp(loss, "logistic") != 0 &&
	    strcmp(loss, "mean_squared_error") != 0)
		return error_set(err,
				 "--adanet does not support the loss '%s'; use "
				 "softmax_cross_entropy, logistic or mean_squared_error",
				 loss);
	if (search->loss && strcmp(search->loss, loss) != 0)
		return error_set(err,
				 "--adanet needs the same loss for all candidates, not '%s' "
				 "and '%s'",
				 search->loss, loss);
	search->loss = loss;
	search->data.width = width;
	return 0;
}

static int load_combination(struct job_load *load, const struct search *search, size_t i)
{
	SCOPED(sweep_run_release) struct sweep_run run = { 0 };
	struct train_flags own;
	struct error err;
	int status;

	sweep_run_assign(&run, search->grid, i);
	own = sweep_run_flags(&run, &search->flags->train);
	load->allocated = true;
	status = job_load(load, own.common.operands[0], &own.job) < 0 ? EXIT_USAGE : EXIT_DONE;
	job_load_report(load);
	if (status == EXIT_DONE && check_job(&load->job, &err) < 0)
		status = output_failure(EXIT_USAGE, &err);
	return status;
}

static int check_combination(struct search *search, size_t i)
{
	SCOPED(job_load_release) struct job_load load = { 0 };
	struct model *model = NULL;
	struct error err;
	int status = load_combination(&load, search, i);

	if (status == EXIT_DONE && !(model = job_load_model(&load, &search->train, 1))) {
		job_load_report(&load);
		status = EXIT_USAGE;
	}
	if (model && check_model(search, model, &err) < 0)
		status = output_failure(EXIT_USAGE, &err);
	model_free(model);
	return status;
}

/* Without a grid, the search starts from the recipe's hidden layers. */
static int read_hidden(struct search *search, struct error *err)
{
	const struct setting *hidden = settings_find(&search->load.resolved, "model.hidden");

	if (grid_count(search->grid) > 1)
		return 0;
	if (!hidden || hidden->count == 0)
		return error_set(err,
				 "--adanet can deepen only the preset 'mlp' with a hidden layer; "
				 "for other models, list the candidates with --set KEY=A,B");
	for (size_t i = 0; i < hidden->count; i++)
		buf_addf(&search->hidden, "%s%s", i ? "," : "", hidden->values[i]);
	search->width = hidden->values[hidden->count - 1];
	return 0;
}

static int read_data(struct search *search, struct error *err)
{
	const struct job *job = &search->load.job;
	const struct dataset *train = &search->train;

	if (stored_load_train(&job->data, job->params.seed, &search->train, err) < 0 ||
	    class_weights_new(&search->class_weights, job, train, true, err) < 0)
		return -1;
	if (!train->targets || train->labels != 1)
		return error_set(err,
				 "--adanet needs one label per sample; compare language models "
				 "with a sweep without --adanet");
	search->data = (struct mixture_data){ .targets = train->targets,
					      .samples = train->count,
					      .regression = train->classes == 0 };
	if (search->class_weights)
		search->data.class_weights =
			class_weights_add(search->class_weights, &(struct batch){ 0 })
				.class_weights;
	return 0;
}

static int prepare(struct search *search)
{
	const char *dir = search->flags->train.run_dir;
	struct error err;
	int status = load_combination(&search->load, search, 0);

	if (status != EXIT_DONE)
		return status;
	search->dir =
		dir ? xstrdup(dir) : xasprintf("runs/%s-adanet", search->load.job.params.name);
	if (run_file_exists(search->dir, RUNDIR_RECIPE)) {
		log_error("'%s' is already a run directory; choose another --run-dir", search->dir);
		status = EXIT_USAGE;
	} else if (check_grid(search->grid, &err) < 0 || read_data(search, &err) < 0 ||
		   read_hidden(search, &err) < 0) {
		status = output_failure(EXIT_USAGE, &err);
	}
	for (size_t i = 0; i < grid_count(search->grid) && status == EXIT_DONE; i++)
		status = check_combination(search, i);
	return status;
}

/* Each iteration has the same data and different initial weights. */
static int open_iteration(struct sweep *sweep, const struct search *search)
{
	const char *hidden = buf_text(&search->hidden);
	size_t done = search->mixture.count;
	SCOPED_FREE char *seed = xasprintf("model.seed_offset=%zu",
					   search->load.job.model_params.seed_offset + done);
	SCOPED_FREE char *depths =
		xasprintf("model.hidden=[%s],[%s,%s]", hidden, hidden, search->width);
	SCOPED_FREE char *dir = xasprintf("%s/iteration-%zu", search->dir, done + 1);
	struct train_flags flags = search->flags->train;
	struct error err;

	sweep->grid = settings_clone(search->grid);
	settings_remove(&sweep->grid, "model.seed_offset");
	if (search->hidden.length)
		settings_remove(&sweep->grid, "model.hidden");
	flags.run_dir = dir;
	if (grid_add(&sweep->grid, seed, true, &err) < 0 ||
	    (search->hidden.length && grid_add(&sweep->grid, depths, false, &err) < 0))
		return output_failure(EXIT_USAGE, &err);
	return sweep_open(sweep, &flags);
}

static bool has_diverged(const struct sweep_run *run)
{
	SCOPED_JSON struct json *result = run_file_json(run->dir, RUNDIR_RESULT);

	return json_get_bool(result, "diverged", false);
}

/* A candidate that diverged is finished. After any other failure the search stops, because its
 * result would depend on that failure. */
static int train_candidates(struct sweep *sweep, const struct search *search)
{
	const struct sweep_flags *flags = search->flags;
	struct error err;
	int status;

	for (size_t i = 0; i < sweep->count; i++)
		if (has_diverged(&sweep->runs[i]))
			sweep->runs[i].state = SWEEP_DONE;
	status = sweep_train(sweep, flags);
	if (stop_signal())
		return status;
	for (size_t i = 0; i < sweep->count; i++)
		if (!has_diverged(&sweep->runs[i]) && !sweep_run_is_done(&sweep->runs[i])) {
			log_error("candidate '%s' did not finish", sweep->runs[i].dir);
			return status == EXIT_DONE ? EXIT_FAILED : status;
		}
	if (sweep_run_check_current(&search->first.runs[0], &flags->train, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	return EXIT_DONE;
}

/* Fits the ensemble plus one candidate, whose complexity r is the square root of its depth. */
static struct mixture fit_with(const struct search *search, const struct member *candidate)
{
	struct mixture mixture = search->mixture;
	size_t last = mixture.count++;

	mixture.outputs[last] = candidate->outputs;
	mixture.penalty[last] =
		search->flags->lambda * sqrt((double)candidate->depth) + search->flags->beta;
	mixture_fit(&mixture, &search->data);
	return mixture;
}

static void add_weights(struct json *to, const struct mixture *mixture)
{
	struct json *weights = json_add_array(to, "weights");

	for (size_t j = 0; j < mixture->count; j++)
		json_add_real(weights, NULL, mixture->weight[j]);
}

static void add_candidate(struct json *list, const struct sweep_run *run,
			  const struct member *candidate, const struct mixture *mixture)
{
	struct json *json = json_add_object(list, NULL);

	json_add_text(json, "name", run->name);
	json_add_text(json, "run_dir", run->dir);
	json_add_bool(json, "diverged", !candidate->outputs);
	if (candidate->outputs) {
		json_add_count(json, "depth", candidate->depth);
		json_add_real(json, "loss", mixture->loss);
		json_add_real(json, "objective", mixture->objective);
		add_weights(json, mixture);
	}
}

/* Adds the candidate with the lowest objective to the ensemble, if it is an improvement. */
static int choose(struct search *search, const struct sweep *sweep, struct error *err)
{
	struct json *iteration = json_object_new(), *candidates = json_array_new();
	struct member *kept = &search->members[search->mixture.count];
	struct mixture best = { .objective = INFINITY };
	size_t chosen = 0;
	int status = 0;

	for (size_t i = 0; i < sweep->count && status == 0; i++) {
		struct mixture mixture = { .objective = INFINITY };
		struct member candidate = { 0 };

		if (!has_diverged(&sweep->runs[i]))
			status = member_load(&candidate, sweep->runs[i].dir, &search->train, err);
		if (candidate.outputs)
			mixture = fit_with(search, &candidate);
		add_candidate(candidates, &sweep->runs[i], &candidate, &mixture);
		if (mixture.objective < best.objective) {
			member_release(kept);
			*kept = candidate;
			best = mixture;
			chosen = i;
		} else {
			member_release(&candidate);
		}
	}
	if (best.count == 0)
		search->stopped = "all candidates diverged";
	else if (best.objective < search->mixture.objective * (1 - LEAST_GAIN))
		search->mixture = best;
	else
		search->stopped = "the objective did not improve";
	if (search->hidden.length && chosen > 0)
		buf_addf(&search->hidden, ",%s", search->width);
	json_add_count(iteration, "iteration", json_size(search->iterations) + 1);
	json_add(iteration, "candidates", candidates);
	json_add_text(iteration, "chosen", search->stopped ? NULL : sweep->runs[chosen].name);
	json_add(search->iterations, NULL, iteration);
	if (status == 0 && !search->stopped)
		log_info("added %s to the ensemble; the objective is %.5g",
			 sweep->runs[chosen].name, best.objective);
	return status;
}

static int iterate(struct search *search)
{
	struct sweep later = { 0 }, *sweep = search->mixture.count ? &later : &search->first;
	int status = open_iteration(sweep, search);
	struct error err;

	if (status == EXIT_DONE) {
		log_info("iteration %zu of at most %zu", search->mixture.count + 1,
			 search->flags->adanet);
		status = train_candidates(sweep, search);
	}
	if (status == EXIT_DONE && choose(search, sweep, &err) < 0)
		status = output_failure(EXIT_FAILED, &err);
	sweep_release(&later);
	return stop_signal() ? 128 + stop_signal() : status;
}

static void add_row(struct table *table, const struct json *iteration, const struct json *candidate)
{
	const char *name = json_get_text(candidate, "name");
	const struct json *weights = json_get(candidate, "weights");
	SCOPED_BUF struct buf text = { 0 };

	table_add(table, "%llu", json_get_count(iteration, "iteration", 0));
	table_add(table, "%s", json_has_text(iteration, "chosen", name) ? "*" : "");
	table_add(table, "%s", name);
	for (size_t j = 0; j < json_size(weights); j++)
		buf_addf(&text, "%s%.3f", j ? " " : "", json_number(json_at(weights, j), NAN));
	table_add(table, weights ? "%.5g" : "-", json_get_real(candidate, "loss", NAN));
	table_add(table, weights ? "%.5g" : "-", json_get_real(candidate, "objective", NAN));
	table_add(table, "%s", weights ? buf_text(&text) : "diverged");
}

static void print_search(const struct search *search, const struct json *ensemble)
{
	struct table table = { .align = "lllrrl" }, summary = { .align = "ll" };

	table_head(&table, (const char *const[]){ "iteration", "kept", "candidate", "training loss",
						  "objective", "mixture weights", NULL });
	for (size_t i = 0; i < json_size(search->iterations); i++) {
		const struct json *iteration = json_at(search->iterations, i);
		const struct json *candidates = json_get(iteration, "candidates");

		for (size_t k = 0; k < json_size(candidates); k++)
			add_row(&table, iteration, json_at(candidates, k));
	}
	output_table(&table);
	putchar('\n');
	table_head(&summary,
		   (const char *const[]){ "stopped", search->stopped, "ensemble",
					  json_get_text(ensemble, "run_dir"), "members", NULL });
	table_add(&summary, "%zu", search->mixture.count);
	scores_add_rows(&summary, ensemble, NULL, "test loss");
	output_table(&summary);
	if (!search->flags->train.common.quiet)
		next_commands_print(ensemble, json_get_text(ensemble, "run_dir"));
}

static int finish(const struct search *search)
{
	const struct mixture *mixture = &search->mixture;
	SCOPED_JSON struct json *json = json_object_new();
	SCOPED_JSON struct json *ensemble = json_object_new();
	struct json *members = json_array_new();
	SCOPED_FREE char *dir = path_join(search->dir, "ensemble");
	struct error err;

	for (size_t j = 0; j < mixture->count; j++)
		json_add_text(members, NULL, search->members[j].dir);
	json_add_text(ensemble, "run_dir", dir);
	json_add(ensemble, "members", members);
	add_weights(ensemble, mixture);
	json_add_real(ensemble, "objective", mixture->objective);
	if (ensemble_write(dir, search->members, mixture->weight, mixture->count, &err) < 0 ||
	    ensemble_evaluate(ensemble, dir, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	json_add(json, "iterations", json_clone(search->iterations));
	json_add_text(json, "stopped", search->stopped);
	json_add(json, "ensemble", json_clone(ensemble));
	if (search->flags->train.common.json)
		output_json(json);
	else
		print_search(search, ensemble);
	return EXIT_DONE;
}

static int grow(struct search *search)
{
	int status = EXIT_DONE;

	/* The first member must improve on the empty ensemble. */
	mixture_fit(&search->mixture, &search->data);
	stop_install(false);
	while (status == EXIT_DONE && !search->stopped) {
		status = iterate(search);
		if (search->mixture.count == search->flags->adanet)
			search->stopped = "the iteration limit was reached";
	}
	if (stop_signal())
		log_info("run the same command again to continue the search");
	if (status != EXIT_DONE)
		return status;
	if (search->mixture.count)
		return finish(search);
	log_error("there is no ensemble because %s in iteration 1; check train.optimizer.lr, "
		  "--lambda and --beta",
		  search->stopped);
	return EXIT_FAILED;
}

int adanet_search(const struct settings *grid, const struct sweep_flags *flags)
{
	struct search search = {
		.flags = flags, .grid = grid, .width = "", .iterations = json_array_new()
	};
	int status = prepare(&search);

	if (status == EXIT_DONE)
		status = flags->train.dry_run ? open_iteration(&search.first, &search)
					      : grow(&search);
	if (status == EXIT_DONE && flags->train.dry_run)
		sweep_print_runs(&search.first, flags->train.common.json);
	for (size_t j = 0; j < MIXTURE_MEMBERS; j++)
		member_release(&search.members[j]);
	sweep_release(&search.first);
	json_free(search.iterations);
	buf_release(&search.hidden);
	class_weights_free(search.class_weights);
	dataset_release(&search.train);
	job_load_release(&search.load);
	free(search.dir);
	return status;
}

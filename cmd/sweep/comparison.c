/* Table of runs: the differences between their recipes, and their results. */
#include "cmd/sweep/comparison.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/job_flags.h"
#include "cmd/cli/next_commands.h"
#include "cmd/cli/output.h"
#include "cmd/recipe/job_load.h"
#include "cmd/report/caveats.h"
#include "cmd/report/outcome.h"
#include "cmd/report/subject.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/config/difference.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/system/log.h"

/* Texts and values by run. */
struct column {
	const char *name;
	const char *
		key; /* another name for --sort, such as the whole key of the recipe; may be NULL */
	char **texts;
	double *values; /* to sort by, the least first; NAN: unknown */
};

struct comparison {
	struct subject *runs;
	size_t count;
	struct settings keys; /* that differ; values[i] is the text of run i */
	struct caveats caveats;
	size_t validated, tested; /* number of runs with validation scores, and with test scores */
	enum best_by by;
	size_t best; /* run; `count`: none */
	struct column *columns;
	size_t column_count;
	size_t *order; /* of the rows */
};

/* Adds the defaults that the recipe of an earlier version lacks. */
static void complete_recipe(struct settings *out, const struct subject *run)
{
	SCOPED(job_load_release)
	struct job_load load = { .trained = true, .recorded = true, .alone = true };
	const struct job_flags none = { 0 };
	bool valid = job_load(&load, run->recipe_path, &none) == 0;
	const struct settings *from = valid ? &load.resolved : &run->recipe;

	for (size_t i = 0; i < from->count; i++) {
		struct setting *copy = settings_copy(out, from->entries[i].key, &from->entries[i]);

		copy->place = copy->value_location =
			(struct location){ 0 }; /* these borrow the path */
	}
}

/* A number, with or without a unit; NAN: another text. */
static double number_of(const char *text)
{
	uint64_t bytes;
	double value;

	if (units_real(&value, text, IGNORE_ERROR) == 0 ||
	    units_seconds(&value, text, IGNORE_ERROR) == 0)
		return value;
	return units_bytes(&bytes, text, IGNORE_ERROR) == 0 ? (double)bytes : NAN;
}

/* The names of runs have a column already. */
static void find_differences(struct comparison *c)
{
	SCOPED_FREE struct settings *recipes = xcalloc(c->count, sizeof(*recipes));
	SCOPED_FREE const struct settings **list = xcalloc(c->count, sizeof(*list));

	for (size_t i = 0; i < c->count; i++) {
		complete_recipe(&recipes[i], &c->runs[i]);
		settings_remove(&recipes[i], "name");
		settings_remove(&recipes[i], "version");
		list[i] = &recipes[i];
	}
	settings_differences(list, c->count, &c->keys);
	for (size_t i = 0; i < c->count; i++)
		settings_release(&recipes[i]);
}

static void find_best(struct comparison *c)
{
	for (size_t i = 0; i < c->count; i++) {
		const struct json *model = subject_model(&c->runs[i]);

		c->validated += eval_is_validation(model);
		c->tested += model && !eval_is_validation(model);
	}
	c->by = outcome_choose(c->runs, c->count);
	c->best = outcome_best(c->runs, c->count);
}

static void log_best(const struct comparison *c)
{
	struct best best = { .by = c->by, .step = 1 };
	char text[BEST_TEXT];

	for (size_t i = 0; i < c->caveats.count; i++)
		log_warn("%s", c->caveats.texts[i]);
	if (c->best == c->count) {
		log_info("cannot pick a best run: %s", c->validated + c->tested
							       ? "the scores are not comparable"
							       : "the runs have no test results");
		return;
	}
	best.value = outcome_value(&c->runs[c->best], c->by);
	log_info("best: %s, %s%s", c->runs[c->best].label,
		 eval_is_validation(subject_model(&c->runs[c->best])) ? "validation " : "",
		 best_show(text, &best));
}

static struct column *add_column(struct comparison *c, const char *name, const char *key)
{
	struct column column = { name, key, .texts = xcalloc(c->count, sizeof(char *)),
				 .values = xcalloc(c->count, sizeof(double)) };

	for (size_t i = 0; i < c->count; i++)
		column.values[i] = NAN;
	ARRAY_APPEND(c->columns, c->column_count, column);
	return &c->columns[c->column_count - 1];
}

static void add_outcome(struct comparison *c, const struct outcome *outcome)
{
	const char *name = outcome->score && c->validated && !c->tested ? outcome->validation_name
									: outcome->name;
	struct column *column = NULL;

	for (size_t i = 0; i < c->count; i++)
		if (!isnan(outcome_of(&c->runs[i], outcome)) && !column)
			column = add_column(c, name, outcome->name);
	for (size_t i = 0; column && i < c->count; i++) {
		double value = outcome_of(&c->runs[i], outcome);

		column->values[i] = outcome->grows ? -value : value;
		column->texts[i] = xstrdup(isnan(value) ? "-" : outcome->show(value).text);
	}
}

/* 0: the run's model is its last one. */
static unsigned long long best_step(const struct subject *run)
{
	const struct json *model = subject_model(run);

	return json_has_text(model, "checkpoint", "best") ? json_get_count(model, "step", 0) : 0;
}

/* Adds a column for runs whose scores are those of their best checkpoint, not of the last step. */
static void add_kept(struct comparison *c)
{
	struct column *column = NULL;

	for (size_t i = 0; i < c->count; i++)
		if (best_step(&c->runs[i]) && !column)
			column = add_column(c, "best checkpoint", NULL);
	for (size_t i = 0; column && i < c->count; i++) {
		unsigned long long step = best_step(&c->runs[i]);

		column->values[i] = step ? (double)step : NAN;
		column->texts[i] = step ? xasprintf("step %llu", step) : xstrdup("-");
	}
}

/* Labels each run, as the headings cannot where some have validation and others test scores. */
static void add_splits(struct comparison *c)
{
	struct column *column = add_column(c, "split", NULL);

	for (size_t i = 0; i < c->count; i++)
		column->texts[i] =
			xstrdup(json_get_text_or(subject_model(&c->runs[i]), "split", "-"));
}

/* True if two runs have different values, rather than that some have none: these follow from
 * another key, as the options of a strategy from its name. */
static bool has_values(const struct setting *key)
{
	const char *first = "";

	for (size_t i = 0; i < key->count; i++) {
		if (first[0] && key->values[i][0] && strcmp(key->values[i], first) != 0)
			return true;
		if (!first[0])
			first = key->values[i];
	}
	return false;
}

/* Short, unless a result has that name. */
static const char *heading_of(const struct comparison *c, const char *key)
{
	static const char *const taken[] = { "best", "run", "state", "split" };
	const char *name = settings_short_key(&c->keys, key);

	for (size_t i = 0; i < ARRAY_SIZE(taken); i++)
		if (suggest_same(taken[i], name))
			return key;
	for (const struct outcome *outcome = outcomes; outcome->name; outcome++)
		if (suggest_same(outcome->name, name))
			return key;
	return name;
}

static void add_keys(struct comparison *c)
{
	bool any = false;

	for (size_t k = 0; k < c->keys.count; k++)
		any = any || has_values(&c->keys.entries[k]);
	for (size_t k = 0; k < c->keys.count; k++) {
		const struct setting *key = &c->keys.entries[k];
		struct column *column;

		if (any && !has_values(key))
			continue;
		column = add_column(c, heading_of(c, key->key), key->key);
		for (size_t i = 0; i < c->count; i++) {
			column->values[i] = number_of(key->values[i]);
			column->texts[i] = xstrdup(key->values[i][0] ? key->values[i] : "-");
		}
	}
}

static void add_columns(struct comparison *c)
{
	struct column *best = add_column(c, "best", NULL), *run, *state;

	for (size_t i = 0; i < c->count; i++) {
		best->values[i] = 0;
		for (size_t k = 0; k < c->count; k++) /* the position in the ranking */
			best->values[i] += outcome_beats(&c->runs[k], &c->runs[i], c->by);
		best->texts[i] = xstrdup(i == c->best ? "*" : "");
	}
	run = add_column(c, "run", NULL);
	for (size_t i = 0; i < c->count; i++)
		run->texts[i] = xstrdup(c->runs[i].label);
	add_keys(c);
	state = add_column(c, "state", NULL);
	for (size_t i = 0; i < c->count; i++)
		state->texts[i] = xstrdup(run_state(&c->runs[i].run));
	for (const struct outcome *outcome = outcomes; outcome->name; outcome++)
		add_outcome(c, outcome);
	add_kept(c);
	if (c->validated && c->tested)
		add_splits(c);
}

/* Values come before texts. */
static bool comes_before(const struct column *column, size_t a, size_t b)
{
	double x = column->values[a], y = column->values[b];

	if (isnan(x) && isnan(y))
		return strcmp(column->texts[a], column->texts[b]) < 0;
	return x < y || (isnan(y) && !isnan(x));
}

/* Stable: equal runs stay in the order in which they were given. */
static void sort_by(struct comparison *c, const struct column *column)
{
	for (size_t i = 1; i < c->count; i++)
		for (size_t k = i; k > 0 && comes_before(column, c->order[k], c->order[k - 1]);
		     k--) {
			size_t other = c->order[k];

			c->order[k] = c->order[k - 1];
			c->order[k - 1] = other;
		}
}

/* `word` is the heading of a column, or the whole key of the recipe. */
static int comparison_sort(struct comparison *c, const char *word, struct error *err)
{
	SCOPED_BUF struct buf known = { 0 };

	for (size_t i = 0; i < c->column_count; i++) {
		const struct column *column = &c->columns[i];

		if (suggest_same(column->name, word) ||
		    (column->key && suggest_same(column->key, word))) {
			sort_by(c, column);
			return 0;
		}
		buf_addf(&known, "%s'%s'", i ? ", " : "", column->name);
	}
	return error_set(err, "--sort: unknown column '%s'; choose from %s", word,
			 buf_text(&known));
}

/* True if a column has only the usual value, or only repeats the names of the runs. */
static bool is_redundant(const struct comparison *c, const struct column *column)
{
	for (size_t i = 0; i < c->count; i++) {
		SCOPED_FREE char *cell = xasprintf("%s=%s", column->name, column->texts[i]);

		if (strcmp(cell, "state=done") != 0 && strcmp(cell, "sent=0 B") != 0 &&
		    strcmp(cell, c->runs[i].label) != 0)
			return false;
	}
	return true;
}

/* A terminal omits redundant columns, so that the scores fit. */
static void print_table(const struct comparison *c, bool markdown)
{
	SCOPED_FREE char *align = xcalloc(c->column_count + 1, 1);
	SCOPED(table_release) struct table table = { .align = align, .keys = 2 };
	SCOPED_BUF struct buf out = { 0 };
	SCOPED_FREE const struct column **shown = xcalloc(c->column_count, sizeof(*shown));
	size_t width = 0;

	for (size_t i = 0; i < c->column_count; i++)
		if (markdown || !isatty(STDOUT_FILENO) || !is_redundant(c, &c->columns[i]))
			shown[width++] = &c->columns[i];
	for (size_t i = 0; i < width; i++) {
		align[i] = 'l';
		for (size_t k = 0; k < c->count; k++)
			if (i > 0 && !isnan(shown[i]->values[k]))
				align[i] = 'r';
		table_add(&table, "%s", shown[i]->name);
	}
	for (size_t k = 0; k < c->count; k++)
		for (size_t i = 0; i < width; i++)
			table_add(&table, "%s", shown[i]->texts[c->order[k]]);
	if (markdown)
		table_print_markdown(&table, &out);
	else
		output_table(&table);
	fputs(buf_text(&out), stdout);
}

static struct json *run_json(const struct comparison *c, size_t i)
{
	struct json *json = json_object_new(), *recipe = json_object_new();
	const struct subject *run = &c->runs[i];

	json_add_text(json, "name", run->run.name);
	json_add_text(json, "run_dir", run->run.dir);
	json_add_text(json, "state", run_state(&run->run));
	for (size_t k = 0; k < c->keys.count; k++)
		json_add_text(recipe, c->keys.entries[k].key, c->keys.entries[k].values[i]);
	json_add(json, "recipe", recipe);
	for (const struct outcome *outcome = outcomes; outcome->name; outcome++) {
		double value = outcome_of(run, outcome);

		if (!outcome->fact)
			continue;
		if (outcome->score) /* as in the result, this key holds the last evaluation */
			value = json_get_real(run->run.facts, outcome->fact, NAN);
		if (outcome->counts && !isnan(value))
			json_add_count(json, outcome->fact, (uint64_t)value);
		else
			json_add_real(json, outcome->fact, value);
	}
	json_copy_member(json, subject_model(run), "split");
	json_copy_member(json, run->run.facts, "model");
	json_copy_member(json, run->run.facts, "best");
	return json;
}

static void print_json(const struct comparison *c)
{
	struct json *json = json_object_new(), *runs = json_array_new();

	json_add_text(json, "best", c->best < c->count ? c->runs[c->best].run.dir : NULL);
	json_add_text(json, "by", c->by == BEST_NONE ? NULL : best_names[c->by]);
	for (size_t k = 0; k < c->count; k++)
		json_add(runs, NULL, run_json(c, c->order[k]));
	json_add(json, "runs", runs);
	output_json(json);
	json_free(json);
}

static void comparison_release(struct comparison *c)
{
	for (size_t i = 0; i < c->column_count; i++) {
		texts_free(c->columns[i].texts, c->count);
		free(c->columns[i].values);
	}
	free(c->columns);
	free(c->order);
	settings_release(&c->keys);
	caveats_release(&c->caveats);
	subjects_free(c->runs, c->count);
}

int comparison_print(const char *const *runs, size_t count, const struct comparison_format *format)
{
	SCOPED(comparison_release)
	struct comparison c = { .runs = xcalloc(count, sizeof(*c.runs)),
				.count = count,
				.order = xcalloc(count, sizeof(*c.order)) };
	struct error err;

	if (subjects_open(c.runs, runs, count, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	caveats_find(&c.caveats, c.runs, count);
	find_differences(&c);
	find_best(&c);
	add_columns(&c);
	for (size_t i = 0; i < count; i++)
		c.order[i] = i;
	if (format->sort && comparison_sort(&c, format->sort, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (format->json)
		print_json(&c);
	else
		print_table(&c, format->markdown);
	log_best(&c);
	if (format->sweep && c.best < count)
		next_commands_print(c.runs[c.best].run.facts, format->sweep);
	return EXIT_DONE;
}

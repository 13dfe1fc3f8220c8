/* Warnings about optimistic scores, and about results that cannot be compared between runs. */
#include "cmd/report/caveats.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/scores.h"
#include "cmd/report/subject.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/config/words.h"
#include "lib/links/links_relay.h"
#include "lib/rundir/inputs.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/file.h"

struct recorded_run {
	const struct subject *subject;
	struct input_history history;
	struct inputs on_hosts;
	const struct inputs *inputs; /* the newest version; NULL: the run has no record */
};

static void add_caveat(struct caveats *caveats, char *text)
{
	ARRAY_APPEND(caveats->texts, caveats->count, text);
}

static bool holds_out(const struct subject *run)
{
	return recipe_real(&run->recipe, "data.test_share", 0) > 0;
}

static void add_host_files(struct inputs *inputs, const char *host, const struct json *files)
{
	for (size_t i = 0; i < json_size(files); i++) {
		const char *key = json_get_text(json_at(files, i), "key");
		const char *path = json_get_text(json_at(files, i), "path");
		const char *digest = json_get_text(json_at(files, i), "sha256");
		SCOPED_FREE char *name = NULL;

		if (!key || !path || !digest)
			continue;
		name = xasprintf("%s:%s", host, path);
		inputs_add(inputs, key, name);
		snprintf(inputs->files[inputs->count - 1].digest, DIGEST_HEX, "%s", digest);
	}
}

static int by_path(const void *a, const void *b)
{
	return strcmp(((const struct input_file *)a)->path, ((const struct input_file *)b)->path);
}

static void add_left_out(struct caveats *out, const struct subject *run, const struct json *counts,
			 const char *reason)
{
	SCOPED_FREE char *rows = left_out_describe(counts);

	if (rows)
		add_caveat(out, xasprintf("%s left out rows %s: %s", run->label, reason, rows));
}

/* With data.where: hosts, the inputs are the files of the hosts that trained last. */
static void read_host_files(struct caveats *out, struct recorded_run *run)
{
	const char *share = recipe_value(&run->subject->recipe, "data.test_share", "");
	SCOPED_JSON struct json *census = run_file_json(run->subject->run.dir, RUNDIR_CENSUS);
	const struct json *hosts = json_get(census, "hosts");
	struct inputs *inputs = &run->on_hosts;

	for (size_t i = 0; i < json_size(hosts); i++)
		if (json_get(json_get(census, "tested"), json_key_at(hosts, i)))
			add_host_files(inputs, json_key_at(hosts, i),
				       json_get(json_at(hosts, i), "files"));
	if (inputs->count) {
		qsort(inputs->files, inputs->count, sizeof(*inputs->files), by_path);
		if (holds_out(run->subject))
			inputs->holdout = xasprintf("data.test_share=%s", share);
		run->inputs = inputs;
	}
	add_left_out(out, run->subject, json_get(census, "unmatched"),
		     "whose IDs are not on all hosts");
	add_left_out(out, run->subject, json_get(census, "dropped"), "that lack a value or label");
}

static void read_record(struct caveats *out, struct recorded_run *run)
{
	struct error why;

	if (input_history_read(&run->history, run->subject->run.dir, UINT64_MAX, &why) < 0)
		add_caveat(out, xstrdup(why.text));
	run->inputs = input_history_last(&run->history);
	if (run->inputs && input_history_overlaps(&run->history, run->inputs, &why))
		add_caveat(out, xasprintf("%s: %s", run->subject->label, why.text));
	read_host_files(out, run);
}

static void compare_records(struct caveats *out, const struct recorded_run *first,
			    const struct recorded_run *run)
{
	const char *label = run->subject->label, *first_label = first->subject->label;
	struct error why;

	if (inputs_differ(first->inputs, run->inputs, "data", &why))
		add_caveat(out, xasprintf("%s used different data from %s: %s", label, first_label,
					  why.text));
	if (inputs_differ(first->inputs, run->inputs, INPUTS_SNAPSHOT, &why) &&
	    inputs_have(first->inputs, INPUTS_SNAPSHOT, NULL) &&
	    inputs_have(run->inputs, INPUTS_SNAPSHOT, NULL))
		add_caveat(out, xasprintf("%s used different code from %s: %s", label, first_label,
					  why.text));
}

/* A key that only one recipe has is not a difference: earlier versions had fewer keys. */
static bool recipes_differ(const struct subject *a, const struct subject *b, const char *key)
{
	const struct setting *one = settings_find(&a->recipe, key);
	const struct setting *two = settings_find(&b->recipe, key);

	return one && two && !words_equal(one->values, one->count, two->values, two->count);
}

/* Returns the reason why two runs had different test data, or NULL. Without a record of the files,
 * their paths are compared. */
static const char *test_difference(const struct recorded_run *a, const struct recorded_run *b)
{
	bool recorded = a->inputs && b->inputs, held_out = holds_out(a->subject);
	const char *const keys[] = { "data.format",
				     "data.label",
				     "data.unit",
				     "data.test_samples",
				     recorded ? NULL : "data.test",
				     recorded ? NULL : "data.test_share",
				     recorded || !held_out ? NULL : "data.train",
				     held_out ? "seed" : NULL };

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (keys[i] && recipes_differ(a->subject, b->subject, keys[i]))
			return keys[i];
	return recorded && inputs_test_differs(a->inputs, b->inputs) ? "the set of test samples"
								     : NULL;
}

static bool classifies(const struct subject *run)
{
	return !isnan(json_get_real(subject_model(run), "accuracy", NAN));
}

static const char *loss_difference(const struct subject *a, const struct subject *b)
{
	const char *one = recipe_value(&a->recipe, "model.loss.name", "auto");
	const char *two = recipe_value(&b->recipe, "model.loss.name", "auto");

	if (classifies(a) != classifies(b))
		return "only one is a classifier";
	return strcmp(one, two) != 0 ? "model.loss differs" : NULL;
}

/* Reports each kind of difference once. */
static void compare_scores(struct caveats *out, const struct recorded_run *first,
			   const struct recorded_run *run)
{
	const struct subject *a = first->subject, *b = run->subject;
	const char *test = test_difference(first, run);
	const char *loss = loss_difference(a, b);

	if (test && !out->test_differs)
		add_caveat(out, xasprintf("%s and %s were evaluated on different data: %s differs",
					  a->label, b->label, test));
	if (loss && !out->loss_differs)
		add_caveat(out, xasprintf("the losses of %s and %s cannot be compared: %s",
					  a->label, b->label, loss));
	out->test_differs |= test != NULL;
	out->loss_differs |= loss != NULL;
}

/* A run has a diagram even if it has not measured its links. */
static void check_relay(struct caveats *out, const struct subject *run)
{
	SCOPED_FREE char *path = path_join(run->run.dir, RUNDIR_DIAGRAM);
	SCOPED_BUF struct buf diagram = { 0 };

	if (file_read(&diagram, path, 1 << 20, IGNORE_ERROR) == 0 &&
	    strstr(buf_text(&diagram), LINKS_RELAY))
		add_caveat(out, xasprintf("%s: some hosts could not connect, so their bottleneck "
					  "was " LINKS_RELAY,
					  run->label));
}

void caveats_find(struct caveats *out, const struct subject *runs, size_t count)
{
	SCOPED_FREE struct recorded_run *all = xcalloc(count, sizeof(*all));
	const struct recorded_run *first_recorded = NULL, *first_scored = NULL;

	*out = (struct caveats){ 0 };
	for (size_t i = 0; i < count; i++) {
		struct recorded_run *run = &all[i];
		SCOPED_FREE char *rise = scores_loss_rise(runs[i].run.facts);

		if (rise)
			add_caveat(out, xasprintf("%s: %s", runs[i].label, rise));
		run->subject = &runs[i];
		read_record(out, run);
		check_relay(out, &runs[i]);
		if (run->inputs && first_recorded)
			compare_records(out, first_recorded, run);
		else if (run->inputs)
			first_recorded = run;
		if (subject_model(&runs[i]) && first_scored)
			compare_scores(out, first_scored, run);
		else if (subject_model(&runs[i]))
			first_scored = run;
	}
	for (size_t i = 0; i < count; i++) {
		input_history_release(&all[i].history);
		inputs_release(&all[i].on_hosts);
	}
}

void caveats_release(struct caveats *caveats)
{
	texts_free(caveats->texts, caveats->count);
	*caveats = (struct caveats){ 0 };
}

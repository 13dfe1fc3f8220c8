/* Decides how the data for a trained model are read, given that they may have changed. */
#include "cmd/trained/trained_data.h"

#include <string.h>

#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/trained/trained_find.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/rundir/inputs.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/chat.h"
#include "runtime/data/schema/stored.h"
#include "runtime/job/job_inputs.h"

/* The recipe's files, compared with those of the checkpoint. Zeroed is valid. */
struct data_state {
	struct input_history history;
	const struct inputs *before; /* NULL: there is no record */
	struct inputs now;	     /* the files that exist */
	bool train_differs;
	struct error train_change;
};

static size_t count_files(struct job_load *load, const char *prefix, bool missing)
{
	size_t count, found = 0;
	SCOPED_FREE struct job_input *files = job_inputs_list(&load->job, &count);

	for (size_t i = 0; i < count; i++)
		found += strncmp(files[i].key, prefix, strlen(prefix)) == 0 &&
			 (!missing || !file_exists(files[i].path));
	return found;
}

bool trained_data_exist(struct job_load *load)
{
	const char *tested = count_files(load, "data.test", false) ? "data.test" : "data.train";

	return !count_files(load, tested, true) && !count_files(load, "data.tokenizer", true);
}

/* Without a record, only a missing file or another sample count shows a change. */
static bool train_differs(struct data_state *state, const struct trained *trained,
			  struct job_load *load)
{
	struct error *change = &state->train_change;

	if (state->before)
		return inputs_differ(state->before, &state->now, "data.train", change) ||
		       inputs_holdout_differs(state->before, &state->now, change);
	if (count_files(load, "data.train", true)) {
		error_set(change, "a file listed in data.train is missing");
		return true;
	}
	return load->recorded && !job_record_is_set(load, "data.train") &&
	       !job_record_is_set(load, "data.context") &&
	       !job_record_is_set(load, "data.stride") &&
	       job_record_count_differs(load, &state->now, trained->samples, change);
}

static int data_state_read(struct data_state *state, const struct trained *trained,
			   struct job_load *load, struct error *err)
{
	uint64_t step = trained->step ? trained->step : UINT64_MAX;

	if (!load->recorded) {
		state->train_differs = train_differs(state, trained, load);
		return 0;
	}
	if (input_history_read(&state->history, trained->run, step, err) < 0 ||
	    job_record_collect(&state->now, load, err) < 0)
		return -1;
	state->before = input_history_last(&state->history);
	if (state->before && state->before->count == 0)
		state->before = NULL;
	if (!state->before)
		log_info("this run has no record of its input files, so changes to them cannot be "
			 "detected");
	state->train_differs = train_differs(state, trained, load);
	return 0;
}

static void data_state_release(struct data_state *state)
{
	input_history_release(&state->history);
	inputs_release(&state->now);
}

/* True if a file that the evaluation depends on has changed, and no flag has named it. */
static bool test_has_changed(const struct data_state *state, const struct job_load *load,
			     bool needs_train, struct error *change)
{
	const struct inputs *before = state->before, *now = &state->now;

	*change = state->train_change;
	if (!before)
		return needs_train && state->train_differs;
	return (needs_train && (job_record_unrequested(load, before, now, "data.train", change) ||
				inputs_holdout_differs(before, now, change))) ||
	       job_record_unrequested(load, before, now, "data.tokenizer", change) ||
	       (!job_record_is_set(load, "data.test") &&
		inputs_differ(before, now, "data.test", change));
}

/* Derives the encoding from the training files only if they are known to give the same one, or if
 * the user asks for another encoding or recipe. */
static int choose_encoding(const struct data_state *state, const struct trained *trained,
			   struct job_load *load, bool held_out, struct error *err)
{
	const char *option = job_record_encoding_option(load);
	struct stored_schema *stored = stored_of(&load->job.data);
	bool changed = state->train_differs || input_history_varies(&state->history, &state->now);
	/* A schema may lack the means that data.missing needs. */
	bool unverified =
		load->recorded && !state->before && !job_record_is_set(load, "data.missing");

	if (!stored_is_complete(trained->schema))
		return 0;
	if (option && changed && !job_record_is_set(load, "data.train"))
		return error_set(err,
				 "%s cannot be set, because the training data has changed and the "
				 "preprocessing stored in the model is used",
				 option);
	if (!option && (changed || unverified))
		*stored = (struct stored_schema){ .schema = trained->schema,
						  .without_train =
							  state->train_differs && !held_out };
	return 0;
}

static void warn_overlap(const struct data_state *state, struct trained *trained, bool held_out)
{
	struct error why;

	trained->overlap = input_history_overlaps(&state->history, &state->now, &why);
	if (trained->overlap)
		log_warn("%s", why.text);
	else if (held_out && state->train_differs && state->now.holdout)
		log_warn(INPUTS_OVERLAP, state->now.files[0].path);
	trained->overlap |= held_out && state->train_differs;
}

static int prepare_test(struct data_state *state, struct trained *trained, struct job_load *load,
			bool allow_changes, struct error *err)
{
	bool held_out = count_files(load, "data.test", false) == 0;
	bool needs_train = held_out || !stored_is_complete(trained->schema);
	struct error change;

	if (data_state_read(state, trained, load, err) < 0)
		return -1;
	if (test_has_changed(state, load, needs_train, &change)) {
		if (!allow_changes)
			return error_set(
				err,
				"the data has changed since the model was trained: %s; restore it, "
				"select test data with --data FILE, or evaluate "
				"anyway with --allow-changes",
				change.text);
		log_warn("%s", change.text);
	}
	warn_overlap(state, trained, held_out);
	return choose_encoding(state, trained, load, held_out, err);
}

/* Hashes the files of `key`, and compares them with `before`. */
static int check_unchanged(const struct inputs *before, struct job_load *load, const char *key,
			   const char *setting, struct error *err)
{
	size_t count;
	SCOPED_FREE struct job_input *files = job_inputs_list(&load->job, &count);
	SCOPED(inputs_release) struct inputs now = { 0 };
	struct error change;

	for (size_t i = 0; i < count; i++)
		if (strcmp(files[i].key, key) == 0)
			inputs_add(&now, key, files[i].path);
	if (inputs_hash(&now, &change) < 0 || inputs_differ(before, &now, key, &change))
		return error_set(err,
				 "the model needs the files that it was trained with: %s; restore "
				 "them, or select the original with --set %s=PATH",
				 change.text, setting);
	return 0;
}

/* Refuses another pretrained model, and a tokenizer or template that changed unless a flag names
 * it. Warns about changed configuration files. Does not read the training data. */
static int check_origin(const struct trained *trained, struct job_load *load, struct error *err)
{
	static const char *const keys[] = { "data.tokenizer", "data.template" };
	SCOPED(input_history_release) struct input_history history = { 0 };
	const struct inputs *before;
	int status = 0;

	if (trained->run && input_history_read(&history, trained->run, UINT64_MAX, err) < 0)
		return -1;
	before = input_history_last(&history);
	if (before)
		status = check_unchanged(before, load, "model.pretrained_weights",
					 "model.pretrained", err);
	else if (load->job.model_params.pretrained)
		log_warn("cannot verify that '%s' was trained from '%s', because no run records it",
			 trained->model, load->job.model_params.pretrained);
	for (size_t i = 0; i < ARRAY_SIZE(keys) && before && status == 0; i++)
		if (load->recorded && !job_record_is_set(load, keys[i]))
			status = check_unchanged(before, load, keys[i], keys[i], err);
		else if (check_unchanged(before, load, keys[i], keys[i], IGNORE_ERROR) < 0)
			log_warn("%s differs from the one that the model was trained with, so the "
				 "model may answer badly",
				 keys[i]);
	if (status == 0)
		job_record_warn_metadata(before, load);
	return status;
}

/* The run's own test data is on the hosts, so a flag must name a file on this machine. */
static int prepare_own_test(struct trained *trained, struct job_load *load, struct error *err)
{
	if (!job_record_is_set(load, "data.test"))
		return error_set(err,
				 "the test data stays on the hosts (data.where: hosts), and the "
				 "run's summary has their scores; to evaluate a file on this "
				 "machine, pass --data FILE");
	if (!trained->schema)
		return error_set(err, "the model file does not describe its input data; use --set "
				      "data.where=here");
	return trained_data_for_inference(trained, load, err);
}

int trained_data_for_test(struct trained *trained, struct job_load *load, bool allow_changes,
			  struct error *err)
{
	SCOPED(data_state_release) struct data_state state = { 0 };

	if (job_data_on_hosts(&load->job))
		return prepare_own_test(trained, load, err);
	if (load->job.model_params.pretrained && check_origin(trained, load, err) < 0)
		return -1;
	if (!stored_of(&load->job.data))
		return 0;
	return prepare_test(&state, trained, load, allow_changes, err);
}

int trained_data_for_inference(struct trained *trained, struct job_load *load, struct error *err)
{
	struct stored_schema *stored = stored_of(&load->job.data);
	SCOPED(data_state_release) struct data_state state = { 0 };
	int status;

	if (stored && trained->schema)
		*stored =
			(struct stored_schema){ .schema = trained->schema, .without_train = true };
	if (load->job.model_params.pretrained || chat_is_format(&load->job.data))
		return check_origin(trained, load, err);
	if (!stored || trained->schema || count_files(load, "data.train", true))
		return 0;
	status = data_state_read(&state, trained, load, err);
	if (status == 0 && state.train_differs && !job_record_is_set(load, "data"))
		status = error_set(err,
				   "the model's vocabulary and encoding depend on its training "
				   "data, which has changed: %s; restore it, or select the "
				   "original with --set data.train=FILE",
				   state.train_change.text);
	return status;
}

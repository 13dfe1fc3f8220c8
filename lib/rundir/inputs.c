/* The files that a run reads, identified by content, and their history in RUN/inputs.json. */
#include "lib/rundir/inputs.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/rundir/layout.h"
#include "lib/system/digest_cache.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"

static const char format[] = "dstrain-inputs";

enum { VERSION = 1, LARGEST = 1 << 28 };

void inputs_append(struct inputs *inputs, const struct input_file *file)
{
	struct input_file copy = *file;

	copy.key = xstrdup(file->key);
	copy.path = xstrdup(file->path);
	copy.array = file->array ? xstrdup(file->array) : NULL;
	ARRAY_APPEND(inputs->files, inputs->count, copy);
}

void inputs_add(struct inputs *inputs, const char *key, const char *path)
{
	ARRAY_APPEND(inputs->files, inputs->count,
		     (struct input_file){ .key = xstrdup(key), .path = xstrdup(path) });
}

static int hash_file(void *files, size_t i, struct error *err)
{
	struct input_file *file = (struct input_file *)files + i;
	struct file_stamp stamp;

	if (digest_cached(file->digest, &stamp, file->path, err) < 0)
		return -1;
	file->bytes = stamp.bytes;
	return 0;
}

int inputs_hash(struct inputs *inputs, struct error *err)
{
	if (inputs->count == 0)
		return 0;
	return fanout_all(inputs->count, limit_cpus(), hash_file, inputs->files, NULL, err);
}

static bool key_is_within(const char *key, const char *parent)
{
	if (!parent[0])
		return strcmp(key, INPUTS_SNAPSHOT) != 0 && strcmp(key, INPUTS_METADATA) != 0;
	return dotted_starts_with(key, parent);
}

bool inputs_have(const struct inputs *inputs, const char *key, const char *digest)
{
	for (size_t i = 0; i < inputs->count; i++)
		if (key_is_within(inputs->files[i].key, key) &&
		    (!digest || strcmp(inputs->files[i].digest, digest) == 0))
			return true;
	return false;
}

/* Returns the file of `key` that follows `previous`, or the first for NULL. */
static const struct input_file *inputs_next(const struct inputs *inputs, const char *key,
					    const struct input_file *previous)
{
	for (size_t i = previous ? (size_t)(previous - inputs->files) + 1 : 0; i < inputs->count;
	     i++)
		if (strcmp(inputs->files[i].key, key) == 0)
			return &inputs->files[i];
	return NULL;
}

/* Compares the files of exactly this key. */
static bool key_differs(const struct inputs *before, const struct inputs *now, const char *key,
			struct error *change)
{
	const struct input_file *was = NULL, *is = NULL;

	do {
		was = inputs_next(before, key, was);
		is = inputs_next(now, key, is);
	} while (was && is && strcmp(was->digest, is->digest) == 0);
	if (was && is && strcmp(was->path, is->path) == 0)
		error_set(change, "'%s' (%s) has changed", is->path, key);
	else if (is && (!was || (inputs_have(now, key, was->digest) &&
				 !inputs_have(before, key, is->digest))))
		error_set(change, "'%s' (%s) has been added", is->path, key);
	else if (was && (!is || (inputs_have(before, key, is->digest) &&
				 !inputs_have(now, key, was->digest))))
		error_set(change, "'%s' (%s) has been removed", was->path, key);
	else if (was)
		error_set(change, "'%s' (%s) has replaced '%s'", is->path, key, was->path);
	return was || is;
}

bool inputs_differ(const struct inputs *before, const struct inputs *now, const char *key,
		   struct error *change)
{
	const char *compared = "";

	for (size_t i = 0; i < now->count + before->count; i++) {
		const char *own =
			i < now->count ? now->files[i].key : before->files[i - now->count].key;

		if (strcmp(own, compared) != 0 && key_is_within(own, key) &&
		    key_differs(before, now, own, change))
			return true;
		compared = own;
	}
	return false;
}

bool inputs_edited(const struct inputs *before, const struct inputs *now, const char *key,
		   struct error *change)
{
	for (size_t i = 0; i < now->count; i++) {
		const struct input_file *is = &now->files[i], *was = NULL;

		while (key_is_within(is->key, key) && (was = inputs_next(before, is->key, was)))
			if (strcmp(was->path, is->path) == 0 &&
			    strcmp(was->digest, is->digest) != 0) {
				error_set(change, "'%s' (%s) has changed", is->path, is->key);
				return true;
			}
	}
	return false;
}

bool inputs_holdout_differs(const struct inputs *before, const struct inputs *now,
			    struct error *change)
{
	const char *was = before->holdout ? before->holdout : "none";
	const char *is = now->holdout ? now->holdout : "none";

	if (strcmp(was, is) == 0)
		return false;
	error_set(change, "the selection of held-out samples has changed from '%s' to '%s'", was,
		  is);
	return true;
}

static bool train_differs(const struct inputs *before, const struct inputs *now)
{
	return inputs_differ(before, now, "data.train", IGNORE_ERROR) ||
	       inputs_holdout_differs(before, now, IGNORE_ERROR);
}

bool inputs_test_differs(const struct inputs *before, const struct inputs *now)
{
	return inputs_differ(before, now, "data.test", IGNORE_ERROR) ||
	       inputs_differ(before, now, "data.tokenizer", IGNORE_ERROR) ||
	       (!inputs_have(now, "data.test", NULL) && train_differs(before, now));
}

void inputs_release(struct inputs *inputs)
{
	free(inputs->holdout);
	for (size_t i = 0; i < inputs->count; i++) {
		free(inputs->files[i].key);
		free(inputs->files[i].path);
		free(inputs->files[i].array);
	}
	free(inputs->files);
	*inputs = (struct inputs){ 0 };
}

static struct inputs *history_push(struct input_history *history, uint64_t from_step,
				   const char *holdout)
{
	history->versions = xgrow(history->versions, history->count, sizeof(*history->versions));
	history->versions[history->count] =
		(struct inputs){ .from_step = from_step,
				 .holdout = holdout ? xstrdup(holdout) : NULL };
	return &history->versions[history->count++];
}

static int parse_files(struct inputs *inputs, const struct json *files, struct error *err)
{
	for (size_t i = 0; i < json_size(files); i++) {
		const struct json *file = json_at(files, i);
		const char *key = json_get_text(file, "key"), *path = json_get_text(file, "path");
		const char *digest = json_get_text(file, "sha256");
		const char *array = json_get_text(file, "array");
		struct input_file *added;

		if (!key || !path || !digest || strlen(digest) != DIGEST_HEX - 1)
			return error_set(err, "entry %zu is missing its key, path or digest",
					 i + 1);
		inputs_add(inputs, key, path);
		added = &inputs->files[inputs->count - 1];
		memcpy(added->digest, digest, DIGEST_HEX);
		added->bytes = json_get_count(file, "bytes", 0);
		added->array = array ? xstrdup(array) : NULL;
	}
	return 0;
}

static int parse_history(struct input_history *history, const struct json *json, uint64_t step,
			 struct error *err)
{
	const struct json *versions = json_get(json, "history");

	if (!json_has_text(json, "format", format) || json_get_count(json, "version", 0) != VERSION)
		return error_set(err, "expected format '%s', version %d", format, VERSION);
	for (size_t i = 0; i < json_size(versions); i++) {
		const struct json *version = json_at(versions, i);
		uint64_t from_step = json_get_count(version, "from_step", 0);
		struct inputs *inputs;

		if (from_step > 0 && from_step >= step)
			break;
		inputs = history_push(history, from_step, json_get_text(version, "holdout"));
		if (parse_files(inputs, json_get(version, "files"), err) < 0)
			return -1;
	}
	return 0;
}

int input_history_read(struct input_history *out, const char *run_dir, uint64_t step,
		       struct error *err)
{
	SCOPED_FREE char *path = path_join(run_dir, RUNDIR_INPUTS);
	struct input_history history = { 0 };
	SCOPED_JSON struct json *json = NULL;
	SCOPED_BUF struct buf text = { 0 };
	int status = 0;

	if (file_exists(path) && (status = file_read(&text, path, LARGEST, err)) == 0) {
		json = json_parse(buf_text(&text), text.length, err);
		if (!json || parse_history(&history, json, step, err) < 0)
			status = error_prefix(err,
					      "'%s' is invalid (remove it to skip the check "
					      "for changed inputs)",
					      path);
	}
	if (status == 0)
		*out = history;
	else
		input_history_release(&history);
	return status;
}

const struct inputs *input_history_last(const struct input_history *history)
{
	return history->count ? &history->versions[history->count - 1] : NULL;
}

void input_history_add(struct input_history *history, const struct inputs *inputs)
{
	const struct inputs *last = input_history_last(history);
	uint64_t from_step = inputs->from_step;
	struct inputs *copy;

	if (last && !inputs_differ(last, inputs, "", IGNORE_ERROR) &&
	    !inputs_differ(last, inputs, INPUTS_SNAPSHOT, IGNORE_ERROR) &&
	    !train_differs(last, inputs)) {
		from_step = last->from_step;
		inputs_release(&history->versions[--history->count]);
	}
	copy = history_push(history, from_step, inputs->holdout);
	for (size_t i = 0; i < inputs->count; i++)
		inputs_append(copy, &inputs->files[i]);
}

bool input_history_varies(const struct input_history *history, const struct inputs *now)
{
	for (size_t i = 0; i < history->count; i++)
		if (train_differs(&history->versions[i], now) ||
		    inputs_differ(&history->versions[i], now, "data.tokenizer", IGNORE_ERROR))
			return true;
	return false;
}

static bool has_samples(const struct inputs *inputs, const char *key, const struct input_file *file)
{
	const struct input_file *first = NULL;

	for (size_t i = 0; i < inputs->count; i++) {
		const struct input_file *own = &inputs->files[i];

		if (!key_is_within(own->key, key) || strcmp(own->digest, file->digest) != 0)
			continue;
		first = first ? first : own; /* the labels may be in the same archive */
		if (!first->array || !file->array ||
		    (own->array && strcmp(own->array, file->array) == 0))
			return true;
	}
	return false;
}

const struct input_file *input_history_find(const struct input_history *history, const char *key,
					    const struct inputs *now, const char *part)
{
	const struct input_file *file = NULL;

	for (size_t i = 0; i < now->count && !file; i++)
		if (key_is_within(now->files[i].key, part))
			file = &now->files[i];
	for (; file; file = inputs_next(now, file->key, file))
		for (size_t i = 0; i < history->count; i++)
			if (has_samples(&history->versions[i], key, file))
				return file;
	return NULL;
}

bool input_history_overlaps(const struct input_history *history, const struct inputs *now,
			    struct error *why)
{
	const struct input_file *file = input_history_find(history, "data.train", now, "data.test");

	if (file) {
		error_set(why,
			  "the model was trained on the contents of the test file '%s'; test "
			  "scores may be too optimistic",
			  file->path);
		return true;
	}
	if (inputs_have(now, "data.test", NULL) || !now->holdout || now->count == 0 ||
	    !input_history_varies(history, now))
		return false;
	error_set(why, INPUTS_OVERLAP, now->files[0].path);
	return true;
}

static struct json *inputs_json(const struct inputs *inputs)
{
	struct json *json = json_object_new(), *files = json_array_new();

	for (size_t i = 0; i < inputs->count; i++) {
		struct json *file = json_add_object(files, NULL);

		json_add_text(file, "key", inputs->files[i].key);
		json_add_text(file, "path", inputs->files[i].path);
		if (inputs->files[i].array)
			json_add_text(file, "array", inputs->files[i].array);
		json_add_count(file, "bytes", inputs->files[i].bytes);
		json_add_text(file, "sha256", inputs->files[i].digest);
	}
	json_add_count(json, "from_step", inputs->from_step);
	if (inputs->holdout)
		json_add_text(json, "holdout", inputs->holdout);
	json_add(json, "files", files);
	return json;
}

int input_history_write(const struct input_history *history, const char *run_dir, struct error *err)
{
	SCOPED_JSON struct json *json = json_object_new();
	struct json *versions = json_array_new();
	SCOPED_FREE char *path = path_join(run_dir, RUNDIR_INPUTS);
	SCOPED_BUF struct buf text = { 0 };

	for (size_t i = 0; i < history->count; i++)
		json_add(versions, NULL, inputs_json(&history->versions[i]));
	json_add_text(json, "format", format);
	json_add_count(json, "version", VERSION);
	json_add(json, "history", versions);
	json_print(json, 2, &text);
	if (history->count)
		return file_write(path, text.data, text.length, err);
	unlink(path);
	return 0;
}

void input_history_release(struct input_history *history)
{
	for (size_t i = 0; i < history->count; i++)
		inputs_release(&history->versions[i]);
	free(history->versions);
	*history = (struct input_history){ 0 };
}

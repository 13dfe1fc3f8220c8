/* The manifest of a checkpoint directory. */
#include "lib/checkpoint/manifest.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/fields.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/names.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"

static const char name[] = CHECKPOINT_MANIFEST;
static const char format[] = "dstrain-checkpoint";

enum { VERSION = 1, LARGEST = 1 << 24 };

static const struct field position_fields[] = {
	JSON_FIELD(manifest, step, "step"),
	JSON_FIELD(manifest, steps_per_epoch, "steps_per_epoch"),
	JSON_FIELD(manifest, samples, "samples"),
	{ 0 },
};

static const struct field run_fields[] = {
	JSON_FIELD(manifest, seed, "seed"),
	JSON_FIELD(manifest, world, "world"),
	JSON_FIELD(manifest, elapsed_s, "elapsed_s"),
	{ 0 },
};

int manifest_add(struct manifest *manifest, const char *dir, const char *file, struct error *err)
{
	struct manifest_file entry = { 0 };
	SCOPED_FREE char *path = path_join(dir, file);

	if (file_size(&entry.bytes, path, err) < 0 || digest_file(entry.digest, path, err) < 0)
		return -1;
	manifest->files =
		xrealloc(manifest->files, manifest->file_count + 1, sizeof(*manifest->files));
	entry.name = xstrdup(file);
	manifest->files[manifest->file_count++] = entry;
	return 0;
}

void manifest_remove(struct manifest *manifest, size_t i)
{
	struct manifest_file *file = &manifest->files[i];

	manifest->is_partial = true;
	free(file->name);
	memmove(file, file + 1, (--manifest->file_count - i) * sizeof(*file));
}

static void add_decisions(struct json *to, const struct manifest *manifest)
{
	SCOPED_JSON struct json *made = json_array_new();

	for (size_t i = 0; i < json_size(manifest->decisions); i++)
		if (json_get_count(json_at(manifest->decisions, i), "step", 0) <= manifest->step)
			json_add(made, NULL, json_clone(json_at(manifest->decisions, i)));
	if (json_size(made))
		json_add(to, "decisions", TAKE(made));
}

int manifest_write(const struct manifest *manifest, const char *dir, struct error *err)
{
	SCOPED_JSON struct json *json = json_object_new();
	struct json *files = json_array_new();
	SCOPED_BUF struct buf text = { 0 };
	SCOPED_FREE char *path = path_join(dir, name);

	json_add_text(json, "format", format);
	json_add_count(json, "version", VERSION);
	fields_add_json(json, position_fields, manifest);
	if (manifest->steps_per_epoch) { /* data position for other programs; ours is the step */
		json_add_count(json, "epochs_done", manifest->step / manifest->steps_per_epoch);
		json_add_count(json, "steps_into_epoch",
			       manifest->step % manifest->steps_per_epoch);
	}
	fields_add_json(json, run_fields, manifest);
	json_add_text(json, "recipe_sha256", manifest->recipe_digest);
	if (manifest->is_private)
		json_add_bool(json, "private", true);
	if (manifest->is_partial)
		json_add_bool(json, "without_ranks", true);
	best_add_json(json, &manifest->best);
	add_decisions(json, manifest);
	for (size_t i = 0; i < manifest->file_count; i++) {
		struct json *file = json_add_object(files, NULL);

		json_add_text(file, "name", manifest->files[i].name);
		json_add_count(file, "bytes", manifest->files[i].bytes);
		json_add_text(file, "sha256", manifest->files[i].digest);
	}
	json_add(json, "files", files);
	json_print(json, 2, &text);
	buf_add(&text, "\n", 1);
	return file_write(path, text.data, text.length, err);
}

int manifest_check(const char *dir, const struct manifest_file *file, bool quick, struct error *err)
{
	SCOPED_FREE char *path = path_join(dir, file->name);
	char digest[DIGEST_HEX];
	uint64_t bytes;

	if (file_size(&bytes, path, err) < 0)
		return -1;
	if (bytes != file->bytes)
		return error_set(err, "'%s' has %llu bytes instead of %llu", file->name,
				 (unsigned long long)bytes, (unsigned long long)file->bytes);
	if (quick)
		return 0;
	if (digest_file(digest, path, err) < 0)
		return -1;
	if (strcmp(digest, file->digest) != 0)
		return error_set(err, "checksum mismatch for '%s'", file->name);
	return 0;
}

static int read_files(struct manifest *out, const struct json *files, struct error *err)
{
	for (size_t i = 0; i < json_size(files); i++) {
		const struct json *from = json_at(files, i);
		const char *file = json_get_text(from, "name");
		struct manifest_file *to;

		if (!file || strchr(file, '/') || file[0] == '.')
			return error_set(err, "entry %zu has an invalid file name", i + 1);
		out->files = xrealloc(out->files, out->file_count + 1, sizeof(*out->files));
		to = &out->files[out->file_count++];
		*to = (struct manifest_file){ .name = xstrdup(file),
					      .bytes = json_get_count(from, "bytes", 0) };
		snprintf(to->digest, DIGEST_HEX, "%s", json_get_text_or(from, "sha256", ""));
	}
	if (!manifest_find(out, CHECKPOINT_MODEL))
		return error_set(err, "'model.safetensors' is missing from the list of files");
	return 0;
}

static int read_json(struct manifest *out, const struct json *json, struct error *err)
{

	if (!json_has_text(json, "format", format))
		return error_set(err, "%s is not a checkpoint manifest", name);
	if (json_get_count(json, "version", 0) != VERSION)
		return error_set(err,
				 "%s has version %llu, but this dstrain supports only version %d",
				 name, json_get_count(json, "version", 0), VERSION);
	fields_get_json(out, position_fields, json);
	fields_get_json(out, run_fields, json);
	snprintf(out->recipe_digest, DIGEST_HEX, "%s", json_get_text_or(json, "recipe_sha256", ""));
	out->is_private = json_get_bool(json, "private", false);
	out->is_partial = json_get_bool(json, "without_ranks", false);
	out->best = best_get_json(json);
	if (json_get(json, "decisions"))
		out->decisions = json_clone(json_get(json, "decisions"));
	return read_files(out, json_get(json, "files"), err);
}

int manifest_parse_file(struct manifest *out, const char *path, struct error *err)
{
	struct manifest manifest = { 0 };
	SCOPED_BUF struct buf text = { 0 };
	SCOPED_JSON struct json *json = NULL;

	if (file_read(&text, path, LARGEST, err) < 0)
		return -1;
	json = json_parse(buf_text(&text), text.length, err);
	if (!json || read_json(&manifest, json, err) < 0) {
		manifest_release(&manifest);
		return -1;
	}
	*out = manifest;
	return 0;
}

int manifest_parse(struct manifest *out, const char *dir, struct error *err)
{
	SCOPED_FREE char *path = path_join(dir, name);

	return manifest_parse_file(out, path, err);
}

struct checking {
	const struct manifest *manifest;
	const char *dir;
};

static int check_one(void *arg, size_t i, struct error *err)
{
	const struct checking *checking = arg;

	return manifest_check(checking->dir, &checking->manifest->files[i], false, err);
}

int manifest_read(struct manifest *out, const char *dir, struct error *err)
{
	struct manifest manifest = { 0 };
	int status = manifest_parse(&manifest, dir, err);

	if (status == 0) /* checksums take a while */
		status = fanout_all(manifest.file_count, limit_cpus(), check_one,
				    &(struct checking){ &manifest, dir }, NULL, err);
	if (status == 0)
		*out = manifest;
	else
		manifest_release(&manifest);
	return status;
}

uint64_t manifest_bytes(const struct manifest *manifest)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < manifest->file_count; i++)
		bytes += manifest->files[i].bytes;
	return bytes;
}

const struct manifest_file *manifest_find(const struct manifest *manifest, const char *file)
{
	for (size_t i = 0; i < manifest->file_count; i++)
		if (strcmp(manifest->files[i].name, file) == 0)
			return &manifest->files[i];
	return NULL;
}

void manifest_release(struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->file_count; i++)
		free(manifest->files[i].name);
	free(manifest->files);
	json_free(manifest->decisions);
	*manifest = (struct manifest){ 0 };
}

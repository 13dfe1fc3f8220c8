/* A copy of the source and configuration files in the directory of a script or launched command. */
#include "lib/provision/code_snapshot.h"

#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/config/words.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/directory.h"
#include "lib/rundir/layout.h"
#include "lib/system/checksums.h"
#include "lib/system/file.h"

enum { CONFIG_BYTES = 1 << 20, TOTAL_BYTES = CODE_SNAPSHOT_MIB << 20, NAMES_SHOWN = 8 };
_Static_assert(offsetof(struct code_file, name) == 0, "words_compare orders files by name");

/* Takes the content. */
static const struct code_file *add_file(struct code_snapshot *snapshot, const char *name,
					struct buf *content, bool executable)
{
	struct code_file file = { xstrdup(name), .content = *content, .executable = executable };

	digest_bytes(file.digest, buf_text(content), content->length);
	snapshot->bytes += content->length;
	*content = (struct buf){ 0 };
	ARRAY_APPEND(snapshot->files, snapshot->count, file);
	return &snapshot->files[snapshot->count - 1];
}

static const struct code_file *read_file(struct code_snapshot *snapshot, const char *directory,
					 const char *name, struct error *err)
{
	SCOPED_FREE char *path = path_join(directory, name);
	SCOPED_BUF struct buf content = { 0 };

	if (file_read(&content, path, SIZE_MAX / 2, err) < 0)
		return NULL;
	return add_file(snapshot, name, &content, access(path, X_OK) == 0);
}

/* Moves a complete snapshot to `out`, or releases an incomplete one. Returns `status`. */
static int code_snapshot_finish(struct code_snapshot *out, struct code_snapshot *snapshot,
				int status)
{
	if (snapshot->count)
		qsort(snapshot->files, snapshot->count, sizeof(*snapshot->files), words_compare);
	if (status == 0)
		*out = *snapshot;
	else
		code_snapshot_release(snapshot);
	return status;
}

static bool is_program(const struct code_source *source, const char *name)
{
	return source->program && strcmp(name, source->program) == 0;
}

static bool is_code(const char *name, const void *source)
{
	return is_program(source, name) ||
	       ((snapshot_is_source(name) || snapshot_is_config(name)) && name[0] != '.' &&
		!strstr(name, "/.") && !strchr(name, '\n'));
}

/* Orders by depth, then source before configuration files. */
static size_t priority_of(const char *name)
{
	size_t priority = snapshot_is_config(name);

	for (; (name = strchr(name, '/')); name++)
		priority += 2;
	return priority;
}

static int compare_priority(const void *a, const void *b)
{
	const char *x = *(char *const *)a, *y = *(char *const *)b;
	size_t first = priority_of(x), second = priority_of(y);

	return first == second ? strcmp(x, y) : first < second ? -1 : 1;
}

/* Skips unreadable files, and large configuration files, which are data. */
static void take_file(struct code_snapshot *snapshot, const struct code_source *source,
		      const char *name)
{
	SCOPED_FREE char *path = path_join(source->directory, name);
	uint64_t bytes;

	if (file_size(&bytes, path, IGNORE_ERROR) == 0 &&
	    (bytes <= CONFIG_BYTES || !snapshot_is_config(name))) {
		if (snapshot->count < CODE_SNAPSHOT_FILES && snapshot->bytes + bytes <= TOTAL_BYTES)
			read_file(snapshot, source->directory, name, IGNORE_ERROR);
		else if (!snapshot->omitted)
			snapshot->omitted = xstrdup(name);
	}
}

int code_snapshot_take(struct code_snapshot *out, const struct code_source *source,
		       struct error *err)
{
	const struct directory_filter filter = { .accepts = is_code, .arg = source };
	const char *script = source->is_script ? source->program : NULL;
	struct code_snapshot snapshot = { 0 };
	SCOPED(directory_release) struct directory found = { 0 };
	int status = directory_list(&found, source->directory, script, &filter, err);

	if (status == 0 && script && !read_file(&snapshot, source->directory, script, err))
		status = -1;
	if (found.count)
		qsort(found.names, found.count, sizeof(*found.names), compare_priority);
	for (size_t i = 0; i < found.count && status == 0; i++)
		if (!script || !is_program(source, found.names[i]))
			take_file(&snapshot, source, found.names[i]);
	return code_snapshot_finish(out, &snapshot, status);
}

const struct code_file *code_snapshot_find(const struct code_snapshot *snapshot, const char *name)
{
	return snapshot->count ? bsearch(&name, snapshot->files, snapshot->count,
					 sizeof(*snapshot->files), words_compare)
			       : NULL;
}

static void list_change(struct buf *names, size_t *count, const char *name, const char *note)
{
	if (++*count <= NAMES_SHOWN)
		buf_addf(names, "%s'%s'%s", *count > 1 ? ", " : "", name, note);
}

size_t code_snapshot_compare(const struct code_snapshot *snapshot, const struct code_source *source,
			     struct buf *names)
{
	SCOPED(code_snapshot_release) struct code_snapshot now = { 0 };
	size_t count = 0;

	for (size_t i = 0; i < snapshot->count; i++) {
		const struct code_file *file = &snapshot->files[i];
		char *path = path_join(source->directory, file->name), digest[DIGEST_HEX];

		if (!file->is_output && digest_file(digest, path, IGNORE_ERROR) < 0)
			list_change(names, &count, file->name, " (removed)");
		else if (!file->is_output && strcmp(digest, file->digest) != 0)
			list_change(names, &count, file->name, "");
		free(path);
	}
	code_snapshot_take(&now, source, IGNORE_ERROR); /* a missing script is listed already */
	for (size_t i = 0; i < now.count; i++)
		if (snapshot_is_source(now.files[i].name) &&
		    !code_snapshot_find(snapshot, now.files[i].name))
			list_change(names, &count, now.files[i].name, " (new)");
	if (count > NAMES_SHOWN)
		buf_addf(names, " and %zu more", count - NAMES_SHOWN);
	return count;
}

/* Returns the absolute path of snapshots/NUMBER with a suffix. Caller frees. */
static char *stored_path(const char *run_dir, unsigned number, const char *suffix)
{
	SCOPED_FREE char *relative =
		xasprintf("%s/" RUNDIR_SNAPSHOTS "/%u%s", run_dir, number, suffix);

	return path_absolute(relative);
}

/* Returns the number of the newest complete snapshot, or 0. */
static unsigned newest_number(const char *run_dir)
{
	for (unsigned number = 0;; number++) {
		SCOPED_FREE char *next = stored_path(run_dir, number + 1, ".sha256");

		if (!file_exists(next))
			return number;
	}
}

static int save_file(const struct code_file *file, const char *directory, struct error *err)
{
	SCOPED_FREE char *path = path_join(directory, file->name);
	SCOPED_FREE char *parent = path_parent(path);

	if ((!file_exists(parent) && dir_make(parent, err) < 0) ||
	    file_write_unsynced(path, buf_text(&file->content), file->content.length, err) < 0)
		return -1;
	if (file->executable && chmod(path, 0700) < 0)
		return error_set(err, "cannot write '%s': %s", path, strerror(errno));
	return 0;
}

int code_snapshot_save(struct code_snapshot *snapshot, const char *run_dir, struct error *err)
{
	unsigned number = newest_number(run_dir) + 1;
	SCOPED_FREE char *path = stored_path(run_dir, number, "");
	SCOPED_FREE char *list_path = stored_path(run_dir, number, ".sha256");
	SCOPED(checksums_release) struct checksums list = { 0 };
	int status = dir_make(path, err);

	for (size_t i = 0; i < snapshot->count && status == 0; i++) {
		status = save_file(&snapshot->files[i], path, err);
		checksums_add(&list, snapshot->files[i].name, snapshot->files[i].digest);
	}
	if (status == 0)
		status = checksums_write(&list, list_path, err);
	if (status == 0)
		snapshot->path = xstrdup(path);
	return status;
}

static int load_files(struct code_snapshot *snapshot, const struct checksums *list,
		      struct error *err)
{
	SCOPED_FREE char *written_path = xasprintf("%s.written", snapshot->path);
	SCOPED_BUF struct buf written = { 0 };

	buf_addf(&written, "\n");
	if (file_exists(written_path) && file_read(&written, written_path, SIZE_MAX / 2, err) < 0)
		return -1;
	for (size_t i = 0; i < list->count; i++) {
		const struct checksum *entry = &list->entries[i];
		const struct code_file *file =
			read_file(snapshot, snapshot->path, entry->name, err);
		SCOPED_FREE char *line = xasprintf("\n%s\n", entry->name);

		if (!file)
			return -1;
		if (strcmp(file->digest, entry->digest) != 0)
			return error_set(err, "'%s/%s' does not match its recorded checksum",
					 snapshot->path, entry->name);
		snapshot->files[snapshot->count - 1].is_output =
			strstr(buf_text(&written), line) != NULL;
	}
	return 0;
}

int code_snapshot_load(struct code_snapshot *out, const char *run_dir, struct error *err)
{
	unsigned number = newest_number(run_dir);
	SCOPED_FREE char *list_path = stored_path(run_dir, number, ".sha256");
	struct code_snapshot snapshot = { 0 };
	SCOPED(checksums_release) struct checksums list = { 0 };
	int status = number ? checksums_read(&list, list_path, err) : 0;

	if (status == 0 && number) {
		snapshot.path = stored_path(run_dir, number, "");
		status = load_files(&snapshot, &list, err);
	}
	return code_snapshot_finish(out, &snapshot, status);
}

void code_file_put(const struct code_file *file, struct buf *part)
{
	const struct snapshot_entry entry = { .name = file->name,
					      .kind = file->executable ? SNAPSHOT_PROGRAM
								       : SNAPSHOT_FILE,
					      .bytes = buf_text(&file->content),
					      .length = file->content.length };

	snapshot_put(part, &entry);
}

void code_snapshot_pack(const struct code_snapshot *snapshot, struct buf *out)
{
	for (size_t i = 0; i < snapshot->count; i++)
		code_file_put(&snapshot->files[i], out);
}

int code_snapshot_unpack(struct code_snapshot *out, const char *path, struct error *err)
{
	struct code_snapshot snapshot = { 0 };
	struct snapshot_entry entry;
	SCOPED_BUF struct buf packed = { 0 };
	int status = file_read(&packed, path, SIZE_MAX / 2, err);
	struct wire wire = wire_reader(buf_text(&packed), packed.length);

	while (status == 0 && (status = snapshot_next(&wire, &entry, true, err)) > 0) {
		struct buf content = { 0 };

		buf_add(&content, entry.bytes, entry.length);
		add_file(&snapshot, entry.name, &content, entry.kind == SNAPSHOT_PROGRAM);
		free(entry.name);
		status = 0;
	}
	return code_snapshot_finish(out, &snapshot, status);
}

void code_snapshot_release(struct code_snapshot *snapshot)
{
	for (size_t i = 0; i < snapshot->count; i++) {
		free(snapshot->files[i].name);
		buf_release(&snapshot->files[i].content);
	}
	free(snapshot->files);
	free(snapshot->omitted);
	free(snapshot->path);
	*snapshot = (struct code_snapshot){ 0 };
}

void code_source_release(struct code_source *source)
{
	free(source->directory);
	free(source->program);
	*source = (struct code_source){ 0 };
}

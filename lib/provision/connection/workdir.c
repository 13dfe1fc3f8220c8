/* The working directory of a run's program on its hosts. */
#include "lib/provision/connection/workdir.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/rundir/layout.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define SUFFIX ".path"

enum { RECORD_BYTES = 8192 };

int workdir_temporary(struct workdir *workdir, struct error *err)
{
	uint64_t token;

	if (random_bytes(&token, sizeof(token), err) < 0)
		return -1;
	snprintf(workdir->id, sizeof(workdir->id), "%016" PRIx64, token);
	return 0;
}

/* The inode number distinguishes copies, and survives a rename and a reboot. */
static char *with_inode(const char *text, const char *records)
{
	struct stat about = { 0 };

	stat(records, &about);
	return xasprintf("%s %ju", text, (uintmax_t)about.st_ino);
}

int workdir_adopt(const char *run_dir, const char *id, struct error *err)
{
	SCOPED_FREE char *records = path_join(run_dir, RUNDIR_WORK);
	SCOPED_FREE char *path = path_join(records, "id"), *text = with_inode(id, records);

	return file_write(path, text, strlen(text), err);
}

static int derive_id(struct workdir *workdir, bool resumes, struct error *err)
{
	SCOPED_FREE char *path = path_join(workdir->records, "id"), *adopted = NULL, *seed = NULL;
	char digest[DIGEST_HEX];
	SCOPED_BUF struct buf text = { 0 };

	if ((!resumes || !file_exists(path)) &&
	    (workdir_temporary(workdir, err) < 0 ||
	     file_write(path, workdir->id, WORKDIR_ID - 1, err) < 0))
		return -1;
	if (file_read(&text, path, RECORD_BYTES, err) < 0)
		return -1;
	snprintf(workdir->id, WORKDIR_ID, "%.*s", (int)strspn(buf_text(&text), "0123456789abcdef"),
		 buf_text(&text));
	adopted = with_inode(workdir->id, workdir->records);
	seed = with_inode(buf_text(&text), workdir->records);
	digest_bytes(digest, seed, strlen(seed));
	if (strcmp(adopted, buf_text(&text)) != 0)
		memcpy(workdir->id, digest, WORKDIR_ID - 1);
	return 0;
}

static void read_record(struct workdir *workdir, const char *name)
{
	const char *suffix = strrchr(name, '.');
	SCOPED_FREE char *path = path_join(workdir->records, name);
	SCOPED_BUF struct buf text = { 0 };

	if (suffix && strcmp(suffix, SUFFIX) == 0 &&
	    file_read(&text, path, RECORD_BYTES, IGNORE_ERROR) == 0) {
		ARRAY_APPEND(
			workdir->before, workdir->count,
			(struct workdir_record){ .host = xstrndup(name, (size_t)(suffix - name)),
						 .path = buf_take(&text) });
	}
}

int workdir_open(struct workdir *out, const char *run_dir, bool resumes, struct error *err)
{
	struct workdir workdir = { .records = path_join(run_dir, RUNDIR_WORK) };
	struct dirent *entry;
	SCOPED_DIR DIR *dir = NULL;

	if (dir_make(workdir.records, err) < 0 || derive_id(&workdir, resumes, err) < 0) {
		workdir_release(&workdir);
		return -1;
	}
	dir = resumes ? opendir(workdir.records) : NULL;
	while (dir && (entry = readdir(dir)))
		read_record(&workdir, entry->d_name);
	*out = workdir;
	return 0;
}

static const struct workdir_record *find_record(const struct workdir *workdir, const char *host)
{
	for (size_t i = 0; i < workdir->count; i++)
		if (strcmp(workdir->before[i].host, host) == 0)
			return &workdir->before[i];
	return NULL;
}

char *workdir_path(const char *cache_dir, const char *id)
{
	return xasprintf("%s/work/%s", cache_dir, id);
}

bool workdir_was_on(const struct workdir *workdir, const char *host)
{
	return find_record(workdir, host) != NULL;
}

void workdir_warn_missing(const struct workdir *workdir, const char *host, const char *path,
			  bool first)
{
	const struct workdir_record *own = find_record(workdir, host);
	const struct workdir_record *used = own && own->path[0] ? own : NULL;

	for (size_t i = 0; !used && (!own || first) && i < workdir->count; i++)
		if (workdir->before[i].path[0])
			used = &workdir->before[i];
	if (!used || workdir->has_outputs)
		return;
	if (own && strcmp(own->path, path) == 0)
		log_warn("%s: working directory '%s' no longer exists; the program restarts "
			 "without the files it wrote there, such as its own checkpoints",
			 host, path);
	else
		log_warn("%s: starting in a new working directory '%s'; the program may not find "
			 "files it wrote earlier, such as its own checkpoints (previous directory: "
			 "'%s' on %s)",
			 host, path, used->path, used->host);
}

void workdir_record(const struct workdir *workdir, const char *host, const char *path)
{
	SCOPED_FREE char *record = NULL;
	struct error err;

	if (!workdir->records)
		return;
	record = xasprintf("%s/%s" SUFFIX, workdir->records, host);
	if (file_write_unsynced(record, path, strlen(path), &err) < 0)
		log_debug("%s", err.text);
}

void workdir_release(struct workdir *workdir)
{
	for (size_t i = 0; i < workdir->count; i++) {
		free(workdir->before[i].host);
		free(workdir->before[i].path);
	}
	free(workdir->before);
	free(workdir->records);
	*workdir = (struct workdir){ 0 };
}

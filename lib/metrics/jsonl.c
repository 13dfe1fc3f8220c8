/* metrics.jsonl: one JSON object per line, for each step and evaluation. */
#include "lib/metrics/jsonl.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/metrics/metrics.h"
#include "lib/system/file.h"

struct jsonl {
	char *path;
	FILE *file;
};

/* Lines are objects that dstrain has written, without nested keys of this name: reading a million
 * of them as JSON would take seconds. */
static bool stays(const char *line, size_t length, uint64_t last)
{
	static const char key[] = "\"step\":", launch[] = "{\"kind\":\"launch\"";
	const char *at = strstr(line, key);
	unsigned long long step = 0;

	return length > 2 && strlen(line) == length && line[0] == '{' &&
	       strcmp(line + length - 2, "}\n") == 0 &&
	       (at ? sscanf(at + strlen(key), "%llu", &step) == 1 && step <= last
		   : strncmp(line, launch, strlen(launch)) == 0);
}

/* Copies the kept lines to `out`, which may be NULL. Sets *end to the end of the last kept line,
 * and returns true if a dropped line precedes it. */
static bool scan(FILE *in, FILE *out, uint64_t last, off_t *end)
{
	bool dropped = false, between = false;
	size_t room = 0;
	SCOPED_FREE char *line = NULL;
	off_t at = 0;
	ssize_t got;

	*end = 0;
	while ((got = getline(&line, &room, in)) > 0) {
		at += got;
		if (!stays(line, (size_t)got, last)) {
			dropped = true;
			continue;
		}
		between |= dropped;
		*end = at;
		if (out)
			fwrite(line, 1, (size_t)got, out);
	}
	return between;
}

/* Replaces the file by the lines that stay. */
static int rewrite(FILE *in, const char *path, uint64_t last)
{
	SCOPED_FREE char *temporary = xasprintf("%s" FILE_TEMPORARY, path);
	FILE *out = fopen(temporary, "we");
	int status = out ? 0 : -1;
	off_t end;

	rewind(in);
	if (out) {
		scan(in, out, last, &end);
		status = ferror(in) || ferror(out) || fflush(out) || fsync(fileno(out)) ? -1 : 0;
		status |= fclose(out);
	}
	if (status == 0)
		status = rename(temporary, path);
	if (status)
		unlink(temporary);
	return status ? -1 : 0;
}

/* Removes the lines of steps after `last`, and damaged lines. Keeps only one line in memory. */
static int jsonl_trim(const char *path, uint64_t last, struct error *err)
{
	FILE *in = fopen(path, "r+e");
	int status = 0;
	bool between;
	off_t end;

	if (!in && errno == ENOENT)
		return 0;
	if (!in)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	between = scan(in, NULL, last, &end);
	if (ferror(in))
		status = error_set(err, "cannot read '%s': %s", path, strerror(errno));
	else if (between ? rewrite(in, path, last) : ftruncate(fileno(in), end))
		status = error_set(err, "cannot write '%s': %s", path, strerror(errno));
	fclose(in);
	return status;
}

void jsonl_close(struct jsonl *jsonl)
{
	if (!jsonl)
		return;
	if (jsonl->file)
		fclose(jsonl->file);
	free(jsonl->path);
	free(jsonl);
}

struct jsonl *jsonl_open(const char *dir, const char *name, uint64_t last, struct error *err)
{
	struct jsonl *jsonl = xcalloc(1, sizeof(*jsonl));

	jsonl->path = path_join(dir, name);
	if (jsonl_trim(jsonl->path, last, err) == 0) {
		jsonl->file = fopen(jsonl->path, "ae");
		if (jsonl->file)
			return jsonl;
		error_set(err, "cannot write '%s': %s", jsonl->path, strerror(errno));
	}
	jsonl_close(jsonl);
	return NULL;
}

int jsonl_write(struct jsonl *jsonl, const struct json *row, struct error *err)
{
	SCOPED_BUF struct buf line = { 0 };
	int status = 0;

	json_print(row, 0, &line);
	buf_add(&line, "\n", 1);
	if (fwrite(line.data, 1, line.length, jsonl->file) != line.length ||
	    fflush(jsonl->file) != 0)
		status = error_set(err, "cannot write '%s': %s", jsonl->path, strerror(errno));
	return status;
}

static void *sink_open(const struct metrics_env *env, struct error *err)
{
	return jsonl_open(env->dir, METRICS_FILE, env->start_step, err);
}

static int sink_write(void *jsonl, const struct json *row, struct error *err)
{
	return jsonl_write(jsonl, row, err);
}

static void sink_close(void *jsonl, const struct json *result)
{
	(void)result;
	jsonl_close(jsonl);
}

const struct metrics_sink metrics_jsonl = {
	.entry = { .name = "jsonl",
		   .summary = "metrics.jsonl: one JSON object per line; always written" },
	.open = sink_open,
	.write = sink_write,
	.close = sink_close,
};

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

/* Lines are objects that dstrain has written, without nested keys of this name: reading a million
 * of them as JSON would take seconds. */
static bool stays(const char *line, size_t length, uint64_t last)
{
	static const char key[] = "\"step\":", launch[] = "{\"kind\":\"launch\"";
	const char *at = strstr(line, key);
	unsigned long long step = 0;

	if (last == 0 && strstr(line, "\"kind\":\"eval\"")) /* a new start evaluates again */
		return false;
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

/* Like rewrite, for a full disk. A crash meanwhile may leave some lines twice. */
static int compact(FILE *in, const char *path, uint64_t last)
{
	FILE *out = fopen(path, "r+e");
	bool failed;
	off_t end;

	if (!out)
		return -1;
	rewind(in);
	scan(in, out, last, &end);
	failed = ferror(in) || fflush(out) || ferror(out) || ftruncate(fileno(out), ftello(out));
	return fclose(out) || failed ? -1 : 0;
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
	else if (between ? rewrite(in, path, last) && compact(in, path, last)
			 : ftruncate(fileno(in), end))
		status = error_set(err, "cannot write '%s': %s", path, strerror(errno));
	fclose(in);
	return status;
}

int jsonl_open(const char *path, uint64_t last, struct error *err)
{
	SCOPED_BUF struct buf unwritten = { 0 };

	backlog_close(path, &unwritten);
	if (jsonl_trim(path, last, err) < 0 || backlog_open(path, err) < 0)
		return -1;
	for (const char *at = buf_text(&unwritten), *end; (end = strchr(at, '\n')); at = end + 1) {
		size_t length = (size_t)(end - at) + 1;
		SCOPED_FREE char *line = xstrndup(at, length);

		if (stays(line, length, last))
			backlog_append(path, BACKLOG_RECORD, line, length);
	}
	return 0;
}

void jsonl_write(const char *path, const struct json *row)
{
	SCOPED_BUF struct buf line = { 0 };

	json_print(row, 0, &line);
	buf_add(&line, "\n", 1);
	backlog_append(path, jsonl_kind(row), line.data, line.length);
}

enum backlog_kind jsonl_kind(const struct json *row)
{
	return json_has_text(row, "kind", "step") ? BACKLOG_STEP : BACKLOG_RECORD;
}

static void *sink_open(const struct metrics_env *env, struct error *err)
{
	SCOPED_FREE char *path = path_join(env->dir, METRICS_FILE);

	return jsonl_open(path, env->start_step, err) == 0 ? TAKE(path) : NULL;
}

static void sink_write(void *path, const struct json *row)
{
	jsonl_write(path, row);
}

void jsonl_close(void *path, const struct json *result)
{
	(void)result;
	backlog_close(path, NULL);
	free(path);
}

const struct metrics_sink metrics_jsonl = {
	.entry = { .name = "jsonl",
		   .summary = "metrics.jsonl: one JSON object per line; always written" },
	.open = sink_open,
	.write = sink_write,
	.close = jsonl_close,
};

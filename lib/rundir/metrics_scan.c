/* The reader of metrics.jsonl. */
#include "lib/rundir/metrics_scan.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"

struct metrics_scan metrics_scan_open(const char *dir)
{
	SCOPED_FREE char *path = path_join(dir, RUNDIR_METRICS);

	return (struct metrics_scan){ .in = fopen(path, "re") };
}

void metrics_scan_seek(struct metrics_scan *scan, int64_t offset)
{
	if (scan->in && fseeko(scan->in, offset, offset < 0 ? SEEK_END : SEEK_SET) < 0)
		rewind(scan->in);
}

bool metrics_scan_next(struct metrics_scan *scan, const char *kind)
{
	ssize_t got;

	while (scan->in && (got = getline(&scan->line, &scan->capacity, scan->in)) > 0) {
		scan->length = (size_t)got;
		if (scan->line[got - 1] != '\n')
			break;
		if (!kind || metrics_scan_has(scan, "kind", kind))
			return true;
	}
	return false;
}

bool metrics_scan_has(const struct metrics_scan *scan, const char *key, const char *value)
{
	size_t length = strlen(value);

	for (const char *at = strstr(scan->line, key); at; at = strstr(at + 1, key)) {
		const char *rest = at + strlen(key);

		if (at > scan->line && at[-1] == '"' && strncmp(rest, "\":\"", 3) == 0)
			return strncmp(rest + 3, value, length) == 0 && rest[3 + length] == '"';
	}
	return false;
}

struct json *metrics_scan_row(const struct metrics_scan *scan)
{
	return json_parse(scan->line, scan->length, IGNORE_ERROR);
}

void metrics_scan_close(struct metrics_scan *scan)
{
	if (scan->in)
		fclose(scan->in);
	free(scan->line);
	*scan = (struct metrics_scan){ 0 };
}

/* Reads the rows of earlier attempts from metrics.jsonl. */
#include "lib/rundir/history.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"

static void take_eval(struct history *history, const char *line, uint64_t best_step)
{
	struct error ignored;
	struct json *row = json_parse(line, strlen(line), &ignored);

	if (!row || (best_step && json_get_count(row, "step", 0) != best_step)) {
		json_free(row);
		return;
	}
	json_free(history->model);
	history->model = row;
}

/* Parses only the last of the step rows: a million of them would take seconds. */
struct history history_read(const char *dir, uint64_t best_step)
{
	char *path = path_join(dir, RUNDIR_METRICS), *line = NULL;
	FILE *in = fopen(path, "re");
	struct history history = { 0 };
	struct buf step = { 0 };
	struct error ignored;
	size_t capacity = 0;

	while (in && getline(&line, &capacity, in) > 0) {
		if (strstr(line, "\"kind\":\"step\"")) {
			step.length = 0;
			buf_add(&step, line, strlen(line));
		} else if (strstr(line, "\"kind\":\"eval\"")) {
			take_eval(&history, line, best_step);
		}
	}
	if (step.length)
		history.last_step = json_parse(step.data, step.length, &ignored);
	if (in)
		fclose(in);
	buf_release(&step);
	free(line);
	free(path);
	return history;
}

void history_release(struct history *history)
{
	json_free(history->last_step);
	json_free(history->model);
	*history = (struct history){ 0 };
}

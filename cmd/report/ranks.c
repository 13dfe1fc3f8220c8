/* Times of each rank, and which ranks there were, from ranks.jsonl. */
#include "cmd/report/ranks.h"

#include <math.h>
#include <stdint.h>
#include <string.h>

#include "cmd/report/series.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"

enum { OWN_VALUES = 6000, OWN_PERIODS = 60 }; /* more would make the page large */

static const char *const sums[] = { "data_s", "compute_s", "comm_s", "exposed_comm_s", "step_s" };

/* The lines since the latest start. */
struct rank_lines {
	struct json *lines; /* an array of those of kind "times" */
	size_t world;
	struct json *ranks, *starts;
};

static size_t count_hosts(const struct json *hosts)
{
	size_t count = 0;

	for (size_t i = 0; i < json_size(hosts); i++) {
		const char *name = json_text(json_at(hosts, i));
		const char *before = i ? json_text(json_at(hosts, i - 1)) : NULL;

		count += !name || !before || strcmp(name, before) != 0;
	}
	return count;
}

static void lines_start(struct rank_lines *r, struct json *line)
{
	struct json *start = json_add_object(r->starts, NULL);

	json_free(r->lines);
	json_free(r->ranks);
	r->lines = json_array_new();
	r->ranks = line;
	r->world = json_get_count(line, "world", 0);
	json_add_count(start, "step", json_get_count(line, "step", 0));
	json_add_count(start, "ranks", r->world);
	json_add_count(start, "hosts", count_hosts(json_get(line, "hosts")));
}

static void lines_take(struct rank_lines *r, const char *text, size_t length)
{
	struct json *line = json_parse(text, length, IGNORE_ERROR);

	if (json_has_text(line, "kind", "ranks")) {
		lines_start(r, line);
	} else if (json_has_text(line, "kind", "times") && r->world &&
		   json_size(json_get(line, "steps")) == r->world) {
		json_add(r->lines, NULL, line);
	} else {
		json_free(line);
	}
}

static double total(const struct rank_lines *r, const char *key, size_t rank, size_t from,
		    size_t to)
{
	double sum = 0;

	for (size_t i = from; i < to; i++)
		sum += json_number(json_at(json_get(json_at(r->lines, i), key), rank), 0);
	return sum;
}

static double mean(const struct rank_lines *r, const char *key, size_t rank, size_t from, size_t to)
{
	double steps = total(r, "steps", rank, from, to);

	return steps > 0 ? total(r, key, rank, from, to) / steps : NAN;
}

/* Adds the time that each rank took for itself, without waiting for others, in some periods. */
static void add_own(const struct rank_lines *r, struct json *to)
{
	size_t count = json_size(r->lines), most = OWN_VALUES / r->world, width;
	struct json *periods = json_add_array(to, "own_s"), *until = json_add_array(to, "until_s");

	most = most < 1 ? 1 : most > OWN_PERIODS ? OWN_PERIODS : most;
	width = (count + most - 1) / most;
	for (size_t i = 0; i < count; i += width) {
		size_t end = i + width < count ? i + width : count;
		struct json *period = json_add_array(periods, NULL);

		for (size_t rank = 0; rank < r->world; rank++)
			series_add_number(period, mean(r, "data_s", rank, i, end) +
							  mean(r, "compute_s", rank, i, end));
		series_add_number(until,
				  json_get_real(json_at(r->lines, end - 1), "elapsed_s", NAN));
	}
}

static struct json *lines_json(struct rank_lines *r)
{
	struct json *json = json_object_new(), *hosts = json_add_array(json, "hosts"), *bytes;
	const struct json *names = json_get(r->ranks, "hosts");
	size_t count = json_size(r->lines);

	for (size_t i = 0; i < json_size(names); i++)
		json_add_text(hosts, NULL, json_text(json_at(names, i)));
	for (size_t c = 0; c < ARRAY_SIZE(sums); c++) {
		struct json *values = json_add_array(json, sums[c]);

		for (size_t rank = 0; rank < r->world; rank++)
			series_add_number(values, mean(r, sums[c], rank, 0, count));
	}
	bytes = json_add_array(json, "bytes_sent");
	for (size_t rank = 0; rank < r->world; rank++)
		json_add_count(bytes, NULL, (uint64_t)total(r, "bytes_sent", rank, 0, count));
	if (count)
		add_own(r, json);
	json_add(json, "starts", TAKE(r->starts));
	return json;
}

struct json *ranks_json(const char *dir)
{
	struct rank_lines r = { .starts = json_array_new() };
	SCOPED_FREE char *path = path_join(dir, RUNDIR_RANK_TIMES);
	SCOPED_BUF struct buf text = { 0 };
	struct json *json = NULL;

	if (file_read(&text, path, SIZE_MAX / 2, IGNORE_ERROR) == 0)
		for (const char *line = text.data, *end; line && (end = strchr(line, '\n'));
		     line = end + 1)
			lines_take(&r, line, (size_t)(end - line));
	if (r.world)
		json = lines_json(&r);
	json_free(r.ranks);
	json_free(r.starts);
	json_free(r.lines);
	return json;
}

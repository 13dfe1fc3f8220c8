/* Times of each rank: ranks.jsonl in the run directory. */
#include "lib/rundir/rank_times.h"

#include <math.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/metrics/jsonl.h"
#include "lib/protocol/control.h"
#include "lib/rundir/rundir.h"
#include "lib/system/log.h"

/* A line covers a second at least, and a twentieth of the time so far: a month has 250 lines. */
#define LEAST_S	 1.0
#define FRACTION 0.05

#define MICROSECONDS 1e6

static const char *const columns[] = { "data_s", "compute_s", "comm_s", "exposed_comm_s",
				       "step_s" };

/* Sums since the last line. */
struct rank_sums {
	uint64_t steps, bytes_sent;
	double seconds[ARRAY_SIZE(columns)];
};

struct rank_times {
	char *path; /* NULL: it cannot be opened */
	uint32_t world;
	struct rank_sums *sums; /* [world] */
	uint64_t step, written; /* last complete step, and that of the last line */
	double elapsed_s, written_s;
};

/* Frees `line`. */
static void rank_times_write(struct rank_times *times, struct json *line)
{
	if (times->path)
		jsonl_write(times->path, line);
	json_free(line);
}

static struct json *line_new(const char *kind, uint64_t step)
{
	struct json *line = json_object_new();

	json_add_text(line, "kind", kind);
	json_add_count(line, "step", step);
	return line;
}

static void write_hosts(struct rank_times *times, const char *const *hosts, uint64_t step)
{
	struct json *line = line_new("ranks", step), *names = json_array_new();

	for (uint32_t i = 0; hosts && i < times->world; i++)
		json_add_text(names, NULL, hosts[i]);
	json_add_count(line, "world", times->world);
	json_add(line, "hosts", names);
	rank_times_write(times, line);
}

struct rank_times *rank_times_open(const struct rundir *rundir, const char *const *hosts,
				   uint32_t world, uint64_t start_step)
{
	struct rank_times *times = xcalloc(1, sizeof(*times));
	struct error err;

	times->world = world;
	times->sums = xcalloc(world, sizeof(*times->sums));
	times->step = times->written = start_step;
	times->path = rundir_file(rundir, RUNDIR_RANK_TIMES);
	if (jsonl_open(times->path, start_step, &err) < 0) {
		log_warn("cannot record per-rank timings: %s", err.text);
		free(times->path);
		times->path = NULL;
	}
	write_hosts(times, hosts, start_step);
	return times;
}

void rank_times_add(struct rank_times *times, uint32_t rank, const struct control_step *step)
{
	struct rank_sums *sums = &times->sums[rank];
	const double seconds[] = { step->data_s, step->compute_s, step->comm_s,
				   step->exposed_comm_s, step->step_s };

	sums->steps++;
	sums->bytes_sent += traffic_sent(&step->traffic);
	for (size_t c = 0; c < ARRAY_SIZE(columns); c++)
		sums->seconds[c] += seconds[c];
}

static void write_sums(struct rank_times *times)
{
	struct json *line = line_new("times", times->step), *steps = json_array_new(),
		    *bytes = json_array_new();

	json_add_real(line, "elapsed_s", times->elapsed_s);
	for (uint32_t i = 0; i < times->world; i++) {
		json_add_count(steps, NULL, times->sums[i].steps);
		json_add_count(bytes, NULL, times->sums[i].bytes_sent);
	}
	json_add(line, "steps", steps);
	for (size_t c = 0; c < ARRAY_SIZE(columns); c++) {
		struct json *values = json_add_array(line, columns[c]);

		for (uint32_t i = 0; i < times->world; i++)
			json_add_real(values, NULL,
				      round(times->sums[i].seconds[c] * MICROSECONDS) /
					      MICROSECONDS);
	}
	json_add(line, "bytes_sent", bytes);
	rank_times_write(times, line);
	memset(times->sums, 0, times->world * sizeof(*times->sums));
	times->written = times->step;
	times->written_s = times->elapsed_s;
}

void rank_times_pass(struct rank_times *times, uint64_t step, double elapsed_s)
{
	if (times->written_s <= 0) /* the first step of a start */
		times->written_s = elapsed_s;
	times->step = step;
	times->elapsed_s = elapsed_s;
	if (elapsed_s - times->written_s >= fmax(LEAST_S, FRACTION * elapsed_s))
		write_sums(times);
}

void rank_times_close(struct rank_times *times)
{
	if (!times)
		return;
	if (times->step > times->written)
		write_sums(times);
	if (times->path)
		backlog_close(times->path, NULL);
	free(times->path);
	free(times->sums);
	free(times);
}

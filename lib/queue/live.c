/* The running jobs of a queue, as reported by their orchestrators. */
#include "lib/queue/live.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/queue/job_process.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/network.h"
#include "lib/rundir/control_client.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define LOOK_S	  0.2
#define ANSWER_S  1.0
#define MEASURE_S 2.0
#define RESIZE_S  10.0 /* it reads the SSH configuration, too */
#define SETTLE_S  20.0 /* longest time that a change of hosts keeps other jobs waiting */

enum {
	STEPS = 3,
	AGAIN = 4 /* a plan is recomputed once the measured steps have grown by this factor */
};

/* Index of the first entry whose ID is at least `id`. */
static size_t lives_index(const struct lives *lives, unsigned id)
{
	size_t low = 0, high = lives->count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (lives->entries[middle].id < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct live *lives_get(struct lives *lives, unsigned id)
{
	size_t i = lives_index(lives, id);

	if (i < lives->count && lives->entries[i].id == id)
		return &lives->entries[i];
	lives->entries = xrealloc(lives->entries, lives->count + 1, sizeof(*lives->entries));
	memmove(&lives->entries[i + 1], &lives->entries[i],
		(lives->count++ - i) * sizeof(*lives->entries));
	lives->entries[i] = (struct live){ .id = id, .scale = 1 };
	return &lives->entries[i];
}

bool live_changes(const struct live *live)
{
	return live->resized > 0 && clock_now() < live->resized + SETTLE_S;
}

static void put_times(struct json *to, const char *key, const double *step_s, size_t most)
{
	struct json *times = json_add_object(to, key);

	for (size_t i = 1; i <= most; i++)
		if (step_s[i] > 0)
			json_add_real(times, units_format("%zu", i).text, step_s[i]);
}

void live_put(const struct live *live, struct json *to)
{
	if (live->times.measured)
		put_times(to, "step_s", live->times.measured, live->times.most);
	if (live->times.planned)
		put_times(to, "planned_s", live->times.planned, live->times.planned_most);
	if (live->step)
		json_add_count(to, "step", live->step);
	if (live->steps)
		json_add_count(to, "steps", live->steps);
	if (live->first_batch > 0) {
		json_add_real(to, "first_batch", live->first_batch);
		json_add_real(to, "done", live->done);
		json_add_real(to, "restart_s", live->restart_s);
	}
}

static void take_times(struct step_times *out, const struct json *times)
{
	for (size_t i = 0; i < json_size(times); i++) {
		double step_s = json_number(json_at(times, i), 0);
		uint64_t ranks;

		if (units_count(&ranks, json_key_at(times, i), IGNORE_ERROR) == 0 && ranks > 0 &&
		    ranks <= UINT16_MAX && step_s > 0)
			step_times_note(out, (size_t)ranks, step_s);
	}
}

void live_take(struct live *live, const struct json *from)
{
	const struct json *plan = json_get(from, "planned_s");
	SCOPED(step_times_release) struct step_times planned = { 0 };

	take_times(&live->times, json_get(from, "step_s"));
	take_times(&planned, plan);
	if (planned.most && planned.most == json_size(plan)) { /* none is missing */
		free(live->times.planned);
		live->times.planned = TAKE(planned.measured);
		live->times.planned_most = planned.most;
	}
	live->step = json_get_count(from, "step", 0);
	live->steps = json_get_count(from, "steps", 0);
	live->first_batch = json_get_real(from, "first_batch", 0);
	live->done = json_get_real(from, "done", 0);
	live->restart_s = json_get_real(from, "restart_s", 0);
}

/* Returns the first reply of the job's run, or NULL. Frees the request. */
static struct json *ask(const struct queue_job *job, struct json *request, double seconds)
{
	struct json *reply = NULL;

	if (job_run_is_own(job))
		control_client_ask(job->run_dir, request, seconds, &reply);
	else
		json_free(request);
	return reply;
}

/* True if the ranks that train now have exactly the job's slots. */
static bool has_changed(const struct queue_job *job, const struct json *hosts)
{
	size_t total = 0;

	for (size_t i = 0; i < json_size(hosts); i++) {
		const char *name = json_get_text(json_at(hosts, i), "host");
		size_t ranks = (size_t)json_get_count(json_at(hosts, i), "ranks", 0), has = 0;

		for (size_t k = 0; name && k < job->host_count; k++)
			if (strcmp(job->hosts[k].name, name) == 0)
				has = job->hosts[k].has;
		if (ranks > has)
			return false;
		total += ranks;
	}
	return total == queue_job_slots(job);
}

/* Measures the time of a step since the last change of ranks, without the first steps, and plans
 * those for other numbers of ranks. */
static void measure(struct live *live, const struct queue_job *job, size_t ranks)
{
	double seconds = clock_now() - live->since;
	uint64_t steps = live->step - live->from;

	if (live->since == 0 || live->step < live->from || live->ranks != ranks) {
		live->since = clock_now();
		live->ranks = ranks;
		live->from = live->step;
		live->planned = 0;
	} else if (steps >= STEPS && seconds >= MEASURE_S) {
		step_times_note(&live->times, ranks, seconds / (double)steps / live->scale);
		if (ranks == queue_job_slots(job) && steps >= AGAIN * live->planned) {
			network_plan(&live->times, job, live->from, live->first_batch > 0);
			live->planned = steps;
		}
	}
}

static void take_lost(struct live *live, const struct json *status)
{
	const struct json *first = json_at(json_get(status, "lost"), 0);
	const char *host = json_get_text(first, "host"), *why;
	size_t length = host ? strlen(host) : 0;

	free(TAKE(live->lost));
	if (!host)
		return;
	why = json_get_text(first, json_get(first, "error") ? "error" : "why");
	if (why && strncmp(why, host, length) == 0 && strncmp(why + length, ": ", 2) == 0)
		why += length + 2;
	live->lost = xasprintf("training without %s: %s", host, why ? why : "connection lost");
}

/* Takes the samples in a step of a script, which are 0 while it starts. */
static void take_batch(struct live *live, double batch)
{
	if (batch > 0) {
		live->first_batch = live->first_batch > 0 ? live->first_batch : batch;
		live->scale = batch / live->first_batch;
		if (live->starting > 0)
			live->restart_s = clock_now() - live->starting;
		live->starting = 0;
	} else if (live->starting == 0) {
		live->starting = clock_now();
	}
}

static void take_status(struct live *live, const struct queue_job *job, const struct json *status)
{
	uint64_t step = json_get_count(status, "step", 0);
	const struct json *changes = json_get(status, "members");
	const struct json *members = json_at(changes, json_size(changes) - 1);
	/* After the loss of a host, the job has fewer ranks than slots. */
	size_t ranks = (size_t)json_get_count(members, "ranks", queue_job_slots(job));
	bool advances = step > live->step;

	if (json_get(status, "rank_batch"))
		take_batch(live, json_get_real(status, "rank_batch", 0) * (double)ranks);
	if (advances)
		live->done += (double)(step - live->step) * live->scale;
	live->step = step ? step : live->step;
	live->steps = json_get_count(status, "steps", live->steps);
	live->trains |= step > 0 || json_get(status, "command");
	if (!live_changes(live) || has_changed(job, json_get(members, "hosts")))
		live->resized = 0;
	if (live->resized > 0 || !live->trains || live->starting > 0)
		live->since = 0;
	else if (advances) /* a resumed run reports its step while it is still starting */
		measure(live, job, ranks);
	take_lost(live, status);
}

void lives_poll(struct lives *lives, const struct job_queue *queue)
{
	for (size_t i = 0; i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];
		SCOPED_JSON struct json *status = NULL;
		struct live *live;

		if (job->state != QUEUE_RUNNING || !job->run_dir)
			continue;
		live = lives_get(lives, job->id);
		if (clock_now() < live->looked + LOOK_S)
			continue;
		live->looked = clock_now();
		status = ask(job, control_client_request("status"), ANSWER_S);
		if (status)
			take_status(live, job, status);
	}
}

int live_stop(const struct queue_job *job)
{
	SCOPED_JSON struct json *answer = ask(job, control_client_request("stop"), ANSWER_S);

	return answer ? 0 : -1;
}

int live_resize(const struct queue_job *job, const char *hosts_path)
{
	struct json *request = control_client_request("resize");
	SCOPED_JSON struct json *reply = NULL;
	bool borrows = false;

	for (size_t i = 0; i < job->host_count; i++)
		borrows |= job->hosts[i].loaned && job->hosts[i].has;
	json_add_text(request, "why",
		      borrows ? "resized by the queue with a loan" : "resized by the queue");
	json_add_text(request, "hosts", hosts_path);
	reply = ask(job, request, RESIZE_S);
	if (!json_has_text(reply, "kind", "error"))
		return json_get_text(reply, "kind") ? 0 : -1;
	log_info("job %u could not be resized: %s", job->id, json_get_text(reply, "text"));
	return 1;
}

void lives_release(struct lives *lives)
{
	for (size_t i = 0; i < lives->count; i++) {
		step_times_release(&lives->entries[i].times);
		free(lives->entries[i].lost);
	}
	free(lives->entries);
	*lives = (struct lives){ 0 };
}

/* dstrain queue: what each job waits for, has had, and still needs. */
#define _DEFAULT_SOURCE /* localtime_r */
#include "cmd/queue/subcommands.h"

#include <math.h>
#include <stdio.h>
#include <time.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/queue/serve.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/live.h"
#include "lib/queue/reclaim_cost.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define SHOWN_S 86400.0 /* jobs that are over are listed for a day */

static const char *state_of(const struct queue_job *job, const struct json *view)
{
	switch (job->state) {
	case QUEUE_DONE: return "done";
	case QUEUE_FAILED: return "failed";
	case QUEUE_REMOVED: return "stopping";
	case QUEUE_WAITING: return job->held ? "paused" : job->blocker ? "blocked" : "waiting";
	case QUEUE_RUNNING: break;
	}
	if (queue_job_command(job))
		return "running";
	if (job->stops)
		return "stopping";
	/* The step may be that of an earlier attempt. */
	if (json_get_count(view, "trains_in", job->starts) != job->starts)
		return "starting";
	return json_get(view, "step") ? "training" : "starting";
}

static bool is_listed(const struct queue_job *job)
{
	if (job->state == QUEUE_REMOVED)
		return job->stops;
	return !queue_job_is_over(job) || job->changed > clock_wall() - SHOWN_S;
}

static char *explain_dependency(const struct job_queue *queue, const struct queue_job *job)
{
	const struct queue_job *other =
		job_queue_find(queue, job->blocker ? job->blocker : job->pending);

	if (!other || other->state == QUEUE_REMOVED)
		return xasprintf("depends on job %u, which was removed; this job will never start",
				 job->blocker);
	if (job->blocker)
		return xasprintf(
			"depends on job %u, which failed; to retry: dstrain queue resume %u",
			other->id, other->id);
	return xasprintf("waiting for job %u, %s%s", other->id, other->name,
			 other->held ? ", which is paused" : "");
}

/* Caller frees. */
static char *why_of(const struct job_queue *queue, const struct queue_job *job,
		    const struct json *view)
{
	const char *why = queue_job_is_over(job) ? NULL : json_get_text(view, "why");
	double delay_s = job->retry_at - clock_wall();

	if (job->state == QUEUE_WAITING && job->held)
		return xasprintf("to resume: dstrain queue resume %u", job->id);
	if (job->state == QUEUE_WAITING && job->pending)
		return explain_dependency(queue, job);
	if (job->state == QUEUE_WAITING && delay_s > 0)
		return xasprintf("retry %u of %u in %.0f s; last error: %s", job->failures,
				 job->retries, ceil(delay_s), job->why ? job->why : "failure");
	why = why ? why : job->why;
	if (!why && job->state == QUEUE_WAITING)
		why = "waiting for slots";
	return xstrdup(why && job->state != QUEUE_DONE ? why : "");
}

/* "14:05", with the day if it is not today. */
static struct units_text show_end(double wall_s)
{
	time_t at = (time_t)wall_s, now = (time_t)clock_wall();
	struct tm then, today;
	struct units_text out = units_format("-");

	if (wall_s > 0 && localtime_r(&at, &then) && localtime_r(&now, &today))
		strftime(out.text, sizeof(out.text),
			 then.tm_yday == today.tm_yday && then.tm_year == today.tm_year
				 ? "%H:%M"
				 : "%b %e %H:%M",
			 &then);
	return out;
}

static struct units_text show_seconds(double seconds)
{
	return isnan(seconds) ? units_format("-") : units_show_seconds(seconds);
}

/* The view of a running job is some seconds old. */
static double left_s(const struct queue_job *job, const struct json *view)
{
	double ends = json_get_real(view, "ends", 0);

	if (job->state == QUEUE_RUNNING && ends > 0)
		return fmax(ends - clock_wall(), 0);
	return queue_job_is_over(job) ? NAN : json_get_real(view, "left_s", NAN);
}

/* Adds the dependencies, and the number of attempts. */
static void add_chain(struct table *table, const struct queue_job *job)
{
	SCOPED_BUF struct buf after = { 0 };

	for (size_t i = 0; i < job->after_count; i++) {
		size_t first = i;

		while (i + 1 < job->after_count && job->after[i + 1] == job->after[i] + 1)
			i++;
		buf_addf(&after, "%s%u", first ? "," : "", job->after[first]);
		if (i > first)
			buf_addf(&after, "-%u", job->after[i]);
	}
	table_add(table, "%s", after.length ? buf_text(&after) : "-");
	table_add(table, "%u", job->starts);
}

static void add_row(struct table *table, const struct job_queue *queue, const struct queue_job *job,
		    const struct json *view, bool chained)
{
	SCOPED_FREE char *why = why_of(queue, job, view);
	double end = queue_job_is_over(job) ? job->changed : json_get_real(view, "ends", 0);

	table_add(table, "%u", job->id);
	table_add(table, "%s", job->name);
	table_add(table, "%s", state_of(job, view));
	if (queue_job_is_over(job))
		table_add(table, "-");
	else
		table_add(table, "%zu of %zu", queue_job_slots(job), job->most);
	table_add(table, "%s", show_seconds(queue_job_service_s(job)).text);
	table_add(table, "%s", show_seconds(left_s(job, view)).text);
	table_add(table, "%s", show_end(end).text);
	if (chained)
		add_chain(table, job);
	table_add(table, "%s", why);
}

static const struct json *view_of(const struct json *views, const struct queue_job *job)
{
	return json_get(json_get(views, "jobs"), units_format("%u", job->id).text);
}

/* The columns "after" and "attempts" appear only if a job has dependencies or retries. */
static void print_table(const struct job_queue *queue, const struct json *views)
{
	struct table table = { .keys = 2 };
	bool chained = false;

	for (size_t i = 0; i < queue->count; i++)
		chained |= is_listed(&queue->jobs[i]) &&
			   (queue->jobs[i].after_count || queue->jobs[i].retries);
	table.align = chained ? "rllrrrrrrl" : "rllrrrrl";
	table_head(&table, (const char *const[]){ "id", "name", "state", "ranks", "used", "left",
						  "ends", NULL });
	if (chained)
		table_head(&table, (const char *const[]){ "after", "attempts", NULL });
	table_add(&table, "reason");
	for (size_t i = 0; i < queue->count; i++)
		if (is_listed(&queue->jobs[i]))
			add_row(&table, queue, &queue->jobs[i], view_of(views, &queue->jobs[i]),
				chained);
	output_table(&table);
}

/* Adds the times of a step for all ranks that the job can have, once one is measured. */
static void add_step_times(struct json *to, const struct queue_job *job, const struct json *view)
{
	SCOPED_JSON struct json *list = json_array_new();
	struct live live = { 0 };
	SCOPED_FREE double *step_s = NULL;

	live_take(&live, view);
	step_s = step_times_fill(&live.times, job->most);
	for (size_t i = job->least; live.times.measured && i <= job->most; i++) {
		struct json *json = json_add_object(list, NULL);

		json_add_count(json, "ranks", i);
		json_add_real(json, "step_s", step_s[i]);
		json_add_text(json, "source", step_times_source(&live.times, i));
	}
	if (json_size(list))
		json_add(to, "step_times", TAKE(list));
	step_times_release(&live.times);
}

static struct json *job_json(const struct job_queue *queue, const struct queue_job *job,
			     const struct json *view)
{
	static const char *const figures[] = { "step", "steps", "left_s", "ends" };
	struct json *json = json_object_new(), *after = json_array_new();
	SCOPED_FREE char *log = job_queue_file(queue, job->id, "log"),
			 *why = why_of(queue, job, view);

	json_add_count(json, "job", job->id);
	json_add_text(json, "name", job->name);
	json_add_text(json, "state", state_of(job, view));
	json_add_count(json, "ranks", queue_job_slots(job));
	json_add_count(json, "least", job->least);
	json_add_count(json, "most", job->most);
	json_add_real(json, "came", job->submitted);
	json_add_real(json, "had_s", queue_job_service_s(job));
	for (size_t i = 0; !queue_job_is_over(job) && i < ARRAY_SIZE(figures); i++)
		if (json_get(view, figures[i]))
			json_add_real(json, figures[i], json_get_real(view, figures[i], 0));
	if (queue_job_is_over(job))
		json_add_real(json, "ended", job->changed);
	else
		add_step_times(json, job, view);
	json_add_text(json, "run_dir", job->run_dir);
	json_add_text(json, "log", log);
	json_add_text(json, "why", why);
	for (size_t i = 0; i < job->after_count; i++)
		json_add_count(after, NULL, job->after[i]);
	json_add(json, "after", after);
	json_add_count(json, "attempts", job->starts);
	json_add_count(json, "failures", job->failures);
	json_add_count(json, "retries", job->retries);
	return json;
}

static void add_loan(struct json *json, struct table *table, const struct job_queue *queue,
		     const struct reclaim_host *priced)
{
	const struct queue_loan *loan = queue_loan_of(queue, priced->machine);
	struct json *jobs = json_array_new();
	SCOPED_BUF struct buf effect = { 0 };
	size_t used = 0;

	for (size_t i = 0; i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];
		const struct queue_host *host = queue_job_host(job, loan->machine);

		if (!host || !host->has)
			continue;
		buf_addf(&effect, "%s%s job %u", used ? ", " : "",
			 queue_job_slots(job) - host->has < job->least ? "pauses" : "shrinks",
			 job->id);
		json_add_count(jobs, NULL, job->id);
		used += host->has;
	}
	json_add_text(json, "host", loan->name);
	json_add_text(json, "state", loan->state == LOAN_LENT ? "lent" : "reclaiming");
	json_add_count(json, "slots", loan->slots);
	json_add_count(json, "used", used);
	json_add(json, "jobs", jobs);
	json_add_real(json, "cost", priced->cost);
	if (!used)
		buf_addf(&effect, "%s",
			 loan->state == LOAN_LENT ? "affects no job"
						  : "not yet found free by `queue reclaim`");
	json_add_text(json, "effect", buf_text(&effect));
	table_add_pair(table, loan->name, "%s", json_get_text(json, "state"));
	table_add(table, "%zu of %zu", used, loan->slots);
	table_add(table, "%.2f", priced->cost);
	table_add(table, "%s", buf_text(&effect));
}

static void add_loans(struct json *list, struct table *table, const struct job_queue *queue)
{
	SCOPED_FREE struct reclaim_host *hosts = NULL;
	size_t count = 0;

	for (size_t i = 0; i < queue->loan_count; i++) {
		const struct queue_loan *loan = &queue->loans[i];
		struct reclaim_host host = { loan->machine, .chosen = loan->state != LOAN_LENT };

		if (loan->state != LOAN_RETURNED)
			ARRAY_APPEND(hosts, count, host);
	}
	reclaim_choose(queue, hosts, count, 0);
	table_head(table, (const char *const[]){ "on loan", "state", "slots", "cost",
						 "effect of a reclaim", NULL });
	for (size_t i = 0; i < count; i++)
		add_loan(json_add_object(list, NULL), table, queue, &hosts[i]);
}

int queue_list(const struct job_queue *queue, const struct flags *flags)
{
	SCOPED_JSON struct json *views = queue_serve_view(queue), *json = json_object_new();
	SCOPED(table_release) struct table loans = { .align = "llrrl" };
	struct json *jobs = json_add_array(json, "jobs");

	for (size_t i = 0; i < queue->count; i++)
		if (is_listed(&queue->jobs[i]))
			json_add(jobs, NULL,
				 job_json(queue, &queue->jobs[i], view_of(views, &queue->jobs[i])));
	add_loans(json_add_array(json, "loans"), &loans, queue);
	if (flags->json)
		output_json(json);
	else if (json_size(jobs))
		print_table(queue, views);
	else
		log_info("the queue is empty; add a job with `dstrain queue add RECIPE`");
	if (!flags->json && json_size(json_get(json, "loans"))) {
		putchar('\n');
		output_table(&loans);
	}
	return EXIT_DONE;
}

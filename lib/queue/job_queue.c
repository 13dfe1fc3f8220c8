/* The jobs and loans of a queue, reconstructed from its journal. */
#include "lib/queue/job_queue.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts_load.h"
#include "lib/protocol/exit_status.h"
#include "lib/system/clock.h"

#define CALM_S	      60.0 /* a job that ran as long did not crash at once */
#define BACKOFF_S     1.0  /* before the first retry; doubles with each failure */
#define BACKOFF_MAX_S 300.0

enum {
	CRASHES = 5, /* in a row, until a job has failed */
	/* Exit statuses after SIGINT, and after SIGTERM or `dstrain stop`. */
	INTERRUPTED = 130,
	STOPPED = 143,
};

static void take_reason(struct queue_job *job, const struct json *event)
{
	const char *why = json_get_text(event, "why");

	free(job->why);
	job->why = why ? xstrdup(why) : NULL;
}

/* Counts the slot time until now, and sets what the job has from now on. NULL: nothing. */
static void set_slots(struct queue_job *job, const struct json *event, double at)
{
	const struct json *slots = json_get(event, "slots"), *gpus = json_get(event, "gpus");

	job->service_s += (double)job->charged * (at - job->changed);
	job->charged = 0;
	for (size_t i = 0; i < json_size(slots); i++)
		job->charged += (size_t)json_count(json_at(slots, i), 0);
	job->changed = at;
	for (size_t i = 0; i < job->host_count; i++) {
		struct queue_host *host = &job->hosts[i];
		const char *list = json_get_text(gpus, host->name);

		host->has = (size_t)json_get_count(slots, host->name, 0);
		host->used |= host->has > 0;
		host->visited |= host->used;
		free(host->gpus);
		host->gpus = list ? xstrdup(list) : NULL;
	}
}

static void queue_start(struct queue_job *job, const struct json *event, double at)
{
	const char *dir = json_get_text(event, "run_dir");

	job->waited_s = at - job->changed;
	job->began = at;
	job->state = QUEUE_RUNNING;
	job->stops = false;
	job->starts++;
	job->allows = job->will_allow;
	job->will_allow = false;
	job->retry_at = 0;
	for (size_t i = 0; i < job->host_count; i++)
		job->hosts[i].used = false;
	free(job->run_dir);
	job->run_dir = dir ? xstrdup(dir) : NULL;
	set_slots(job, event, at);
	take_reason(job, event);
}

static void fail(struct queue_job *job, double at)
{
	job->crashes = 0;
	job->state = job->failures < job->retries ? QUEUE_WAITING : QUEUE_FAILED;
	job->retry_at = at + fmin(BACKOFF_S * exp2(job->failures), BACKOFF_MAX_S);
	job->failures++;
}

/* Requeues a job after a crash that is not its fault. Repeated early crashes count as a failure. */
static void requeue(struct queue_job *job, double at)
{
	job->crashes = at < job->began + CALM_S ? job->crashes + 1 : 0;
	job->state = QUEUE_WAITING;
	if (job->crashes >= CRASHES)
		fail(job, at);
}

/* Frees the slots of the current attempt. Returns false if the job was removed, or if the attempt
 * has ended already: a crash during a write can record an end twice. */
static bool end_attempt(struct queue_job *job, double at)
{
	if (job->state != QUEUE_RUNNING && !job->stops)
		return false;
	set_slots(job, NULL, at);
	job->stops = false;
	return job->state != QUEUE_REMOVED;
}

static void queue_end(struct queue_job *job, const struct json *event, double at)
{
	bool asked = job->stops || job->held;
	bool lost;

	if (!end_attempt(job, at))
		return;
	job->status = (int)json_get_count(event, "status", 1);
	job->aborted = job->status != 0 && job->status != STOPPED && job->status != INTERRUPTED;
	lost = (job->status == EXIT_LOST && !queue_job_command(job)) ||
	       json_get_bool(event, "orphans", false);
	if (!asked || job->status == 0)
		take_reason(job, event);
	if (job->status == 0) {
		job->state = QUEUE_DONE;
		job->succeeded = true;
	} else if (asked) {
		job->state = QUEUE_WAITING;
		job->crashes = 0;
	} else if (lost) {
		requeue(job, at);
	} else if (!job->aborted) {
		job->state = QUEUE_WAITING; /* by hand */
		job->held = true;
	} else {
		fail(job, at);
	}
}

/* Gives a failed job all its retries again, and ends the delays of a waiting job. */
static void queue_resume(struct queue_job *job, double at)
{
	job->held = false;
	job->retry_at = 0;
	if (job->state == QUEUE_FAILED) {
		job->state = QUEUE_WAITING;
		job->failures = 0;
		job->changed = at;
	}
}

static void apply(struct queue_job *job, const char *name, const struct json *event, double at)
{
	if (strcmp(name, "start") == 0) {
		queue_start(job, event, at);
	} else if (strcmp(name, "resize") == 0) {
		set_slots(job, event, at);
		take_reason(job, event);
	} else if (strcmp(name, "yield") == 0) {
		job->stops = true;
		take_reason(job, event);
	} else if (strcmp(name, "end") == 0) {
		queue_end(job, event, at);
	} else if (strcmp(name, "interrupted") == 0 && end_attempt(job, at)) {
		take_reason(job, event); /* its process is gone, as after a reboot */
		job->aborted = true;
		requeue(job, at);
	} else if (strcmp(name, "remove") == 0) {
		job->stops = job->charged > 0;
		job->state = QUEUE_REMOVED;
	} else if (strcmp(name, "pause") == 0) {
		job->held = true;
	} else if (strcmp(name, "resume") == 0) {
		job->aborted &= job->state != QUEUE_WAITING || job->held;
		queue_resume(job, at);
	} else if (strcmp(name, "top") == 0) {
		queue_resume(job, at);
		job->top = at;
	} else if (strcmp(name, "allow") == 0) {
		job->will_allow = job->unpinned = true;
	}
}

struct queue_loan *queue_loan_find(const struct job_queue *queue, const char *name)
{
	for (size_t i = 0; i < queue->loan_count; i++)
		if (strcmp(queue->loans[i].name, name) == 0)
			return &queue->loans[i];
	return NULL;
}

const struct queue_loan *queue_loan_of(const struct job_queue *queue, const char *machine)
{
	for (size_t i = 0; i < queue->loan_count; i++)
		if (queue->loans[i].state != LOAN_RETURNED &&
		    strcmp(queue->loans[i].machine, machine) == 0)
			return &queue->loans[i];
	return NULL;
}

/* Adds or removes the loan among the job's hosts, unless an own host has its name. */
static void update_job(struct queue_job *job, const struct queue_loan *loan)
{
	size_t limit = (size_t)json_get_count(job->facts, "most_with_loans", 0), slots = 0, i = 0;
	const char *gpus = json_get_text(loan->facts, "gpus");
	struct queue_host *host;

	while (i < job->host_count && strcmp(job->hosts[i].name, loan->name) != 0 &&
	       strcmp(job->hosts[i].machine, loan->machine) != 0)
		i++;
	if (i == job->host_count && limit && loan->state == LOAN_LENT) {
		job->hosts = xrealloc(job->hosts, ++job->host_count, sizeof(*job->hosts));
		job->hosts[i] = (struct queue_host){ .name = loan->name,
						     .machine = loan->machine,
						     .allowed_gpus = gpus,
						     .slots = loan->slots,
						     .loaned = true };
	}
	if (i == job->host_count || !job->hosts[i].loaned)
		return;
	host = &job->hosts[i];
	if (loan->state == LOAN_RETURNED) {
		free(host->gpus);
		memmove(host, host + 1, (--job->host_count - i) * sizeof(*host));
	}
	for (size_t k = 0; k < job->host_count; k++)
		slots += job->hosts[k].slots;
	job->most = numbers_min(limit, slots);
}

static struct queue_loan *lend(struct job_queue *queue, struct queue_loan *loan,
			       const struct json *event)
{
	if (!loan) {
		ARRAY_APPEND(queue->loans, queue->loan_count, (struct queue_loan){ 0 });
		loan = &queue->loans[queue->loan_count - 1];
	}
	if (loan->state == LOAN_RETURNED) { /* otherwise this cancels a reclaim */
		loan->lent = json_get_real(event, "at", 0);
		json_free(loan->facts);
		loan->facts = json_clone(event);
		loan->name = json_get_text_or(loan->facts, "host", "");
		loan->machine = json_get_text_or(loan->facts, "machine", "");
		loan->slots = (size_t)json_get_count(event, "slots", 1);
	}
	loan->state = LOAN_LENT;
	for (size_t i = 0; i < queue->loan_count; i++)
		queue->loans[i].counted = false;
	return loan;
}

void queue_loans_apply(struct job_queue *queue, const struct json *event)
{
	struct queue_loan *loan = queue_loan_find(queue, json_get_text_or(event, "host", ""));

	if (json_has_text(event, "event", "lend"))
		loan = lend(queue, loan, event);
	if (!loan || loan->state == LOAN_RETURNED)
		return;
	if (json_has_text(event, "event", "reclaim")) {
		loan->state = LOAN_RECLAIMING;
		loan->counted = true;
	} else if (json_has_text(event, "event", "return")) {
		loan->state = LOAN_RETURNED;
	}
	queue->loan_events++;
	for (size_t i = 0; i < queue->count; i++)
		update_job(&queue->jobs[i], loan);
}

char *queue_machine_name(const struct host *host)
{
	return host->local ? xstrdup("local") : xasprintf("%s:%u", host->address, host->port);
}

int queue_loan_load(struct hosts *hosts, const struct queue_loan *loan, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	struct host *host;

	buf_addf(&text, "%s", json_get_text_or(loan->facts, "settings", ""));
	if (hosts_read_stored(hosts, &text, JOURNAL_FILE, err) < 0)
		return -1;
	host = &hosts->entries[hosts->count - 1];
	host->env = xrealloc(host->env, host->env_count + 1, sizeof(*host->env));
	host->env[host->env_count++] = xasprintf(HOSTS_LOAN "=at%.6f", loan->lent);
	return 0;
}

/* Takes ownership of `event`. */
static void take_new(struct job_queue *queue, struct json *event, unsigned id, double at)
{
	const struct json *hosts = json_get(event, "hosts"), *after = json_get(event, "after");
	struct queue_job *job;

	queue->jobs = xrealloc(queue->jobs, queue->count + 1, sizeof(*queue->jobs));
	job = &queue->jobs[queue->count++];
	*job = (struct queue_job){ .id = id,
				   .facts = event,
				   .host_count = json_size(hosts),
				   .submitted = at,
				   .changed = at };
	job->name = json_get_text_or(event, "name", "");
	job->hosts = xcalloc(job->host_count, sizeof(*job->hosts));
	for (size_t i = 0; i < job->host_count; i++) {
		const struct json *host = json_at(hosts, i);

		job->hosts[i] = (struct queue_host){
			.name = json_get_text_or(host, "name", ""),
			.machine = json_get_text_or(host, "machine", ""),
			.slots = (size_t)json_get_count(host, "slots", 1),
			.allowed_gpus = json_get_text(host, "gpus"),
		};
	}
	job->least = (size_t)json_get_count(event, "least", 1);
	job->most = (size_t)json_get_count(event, "most", job->least);
	job->retries = (unsigned)json_get_count(event, "retries", 0);
	job->will_allow = json_get_bool(event, "allow_changes", false);
	job->after_count = json_size(after);
	job->after = after ? xcalloc(job->after_count, sizeof(*job->after)) : NULL;
	for (size_t i = 0; after && i < job->after_count; i++)
		job->after[i] = (unsigned)json_count(json_at(after, i), 0);
	for (size_t i = 0; i < queue->loan_count; i++)
		if (queue->loans[i].state == LOAN_LENT)
			update_job(job, &queue->loans[i]);
}

static unsigned last_id(const struct job_queue *queue)
{
	return queue->count ? queue->jobs[queue->count - 1].id : 0;
}

static void take(void *arg, struct json *event)
{
	struct job_queue *queue = arg;
	const char *name = json_get_text(event, "event");
	unsigned id = (unsigned)json_get_count(event, "job", 0);
	double at = json_get_real(event, "at", 0);
	struct queue_job *job = job_queue_find(queue, id);

	if (strcmp(name, "add") == 0 && id > last_id(queue)) {
		take_new(queue, event, id, at);
		return;
	}
	if (json_get(event, "host"))
		queue_loans_apply(queue, event);
	if (job)
		apply(job, name, event, at);
	json_free(event);
}

/* Sets `pending` and `blocker`. One pass suffices, as dependencies have lower IDs. */
static void resolve_dependencies(struct job_queue *queue)
{
	for (size_t i = 0; i < queue->count; i++) {
		struct queue_job *job = &queue->jobs[i];

		job->pending = job->blocker = 0;
		for (size_t k = 0; k < job->after_count && !job->blocker; k++) {
			const struct queue_job *other = job_queue_find(queue, job->after[k]);

			if (other && other->succeeded)
				continue;
			job->pending = job->after[k];
			job->blocker =
				!other || queue_job_is_over(other) ? job->pending : other->blocker;
		}
	}
}

static void job_release(struct queue_job *job)
{
	for (size_t i = 0; i < job->host_count; i++)
		free(job->hosts[i].gpus);
	free(job->hosts);
	free(job->after);
	free(job->run_dir);
	free(job->why);
	json_free(job->facts);
}

static void reset(void *arg)
{
	struct job_queue *queue = arg;

	for (size_t i = 0; i < queue->count; i++)
		job_release(&queue->jobs[i]);
	free(TAKE(queue->jobs));
	queue->count = 0;
	while (queue->loan_count)
		json_free(queue->loans[--queue->loan_count].facts);
	free(TAKE(queue->loans));
}

int job_queue_open(struct job_queue *out, struct error *err)
{
	*out = (struct job_queue){ 0 };
	return journal_open(&out->journal, err);
}

int job_queue_read(struct job_queue *queue, struct error *err)
{
	size_t before = queue->journal.read;
	int status = journal_read(&queue->journal, take, reset, queue, err);

	if (status == 0)
		status = queue->journal.read != before;
	if (status > 0)
		resolve_dependencies(queue);
	return status;
}

int job_queue_lock(struct job_queue *queue, struct error *err)
{
	return journal_lock(&queue->journal, err) < 0 || job_queue_read(queue, err) < 0 ? -1 : 0;
}

static int compare_id(const void *id, const void *job)
{
	unsigned a = *(const unsigned *)id, b = ((const struct queue_job *)job)->id;

	return (a > b) - (a < b);
}

struct queue_job *job_queue_find(const struct job_queue *queue, unsigned id)
{
	if (!queue->count)
		return NULL;
	return bsearch(&id, queue->jobs, queue->count, sizeof(*queue->jobs), compare_id);
}

int job_queue_note(struct job_queue *queue, const char *event, unsigned id, const char *why,
		   struct error *err)
{
	SCOPED_JSON struct json *json = journal_event(event, id);

	if (why)
		json_add_text(json, "why", why);
	return journal_add(&queue->journal, json, err);
}

bool queue_job_is_over(const struct queue_job *job)
{
	return job->state > QUEUE_RUNNING;
}

const struct json *queue_job_command(const struct queue_job *job)
{
	return json_get(job->facts, "command");
}

bool queue_job_is_ready(const struct queue_job *job, double now)
{
	return job->state == QUEUE_WAITING && !job->held && !job->pending && now >= job->retry_at;
}

char *queue_job_key(const struct queue_job *job)
{
	return xasprintf("%u@%.6f", job->id, job->submitted);
}

bool job_queue_is_busy(const struct job_queue *queue)
{
	for (size_t i = 0; i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];

		if (job->state == QUEUE_RUNNING || job->stops || queue_job_is_ready(job, INFINITY))
			return true;
	}
	return false;
}

const struct queue_host *queue_job_host(const struct queue_job *job, const char *machine)
{
	for (size_t i = 0; i < job->host_count; i++)
		if (strcmp(job->hosts[i].machine, machine) == 0)
			return &job->hosts[i];
	return NULL;
}

size_t queue_job_slots(const struct queue_job *job)
{
	size_t slots = 0;

	for (size_t i = 0; i < job->host_count; i++)
		slots += job->hosts[i].has;
	return slots;
}

double queue_job_service_s(const struct queue_job *job)
{
	size_t slots = queue_job_slots(job);

	return job->service_s + (slots ? (double)slots * (clock_wall() - job->changed) : 0);
}

void job_queue_release(struct job_queue *queue)
{
	reset(queue);
	journal_release(&queue->journal);
}

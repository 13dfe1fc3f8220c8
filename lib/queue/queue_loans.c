/* Hosts on loan to a queue, reconstructed from its journal. */
#include "lib/queue/queue_loans.h"

#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts_load.h"
#include "lib/queue/job_queue.h"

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

void queue_loans_offer(const struct job_queue *queue, struct queue_job *job)
{
	for (size_t i = 0; i < queue->loan_count; i++)
		if (queue->loans[i].state == LOAN_LENT)
			update_job(job, &queue->loans[i]);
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

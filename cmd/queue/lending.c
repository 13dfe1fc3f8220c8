/* dstrain queue lend and reclaim. The server moves jobs off reclaimed hosts, and this command
 * returns the hosts. All state is in the journal, so either process may be killed. */
#include "cmd/queue/subcommands.h"

#include <math.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/network_flags.h"
#include "cmd/cli/output.h"
#include "cmd/queue/serve.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/backup/catalog.h"
#include "lib/provision/connection/host_session.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/reclaim_cost.h"
#include "lib/rundir/control_client.h"
#include "lib/ssh/ssh.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/log.h"

#define STATUS_S   1.0
#define KILL_S	   10.0
#define WITHDRAW_S 5.0
#define LOOK_S	   0.25
#define RETRY_S	   2.0 /* after a failed login */

enum { WIDTH = 32 };

/* A host that is being reclaimed, or may be. */
struct target {
	char *name;
	enum exit_status status;
	struct error why; /* unless the status is EXIT_DONE */
};

struct reclaim {
	struct job_queue *queue;
	struct target *targets;
	size_t count;
};

/* True if the run trains without the host. Its checkpoint has then reached its new hosts. */
static bool has_moved(const struct queue_job *job, const struct queue_host *host)
{
	SCOPED_JSON struct json *status = NULL;
	const struct json *members, *hosts;

	control_client_ask(job->run_dir, control_client_request("status"), STATUS_S, &status);
	members = json_get(status, "members");
	if (!json_size(members))
		return !host->used && json_get_count(status, "step", 0) > 0;
	hosts = json_get(json_at(members, json_size(members) - 1), "hosts");
	for (size_t i = 0; i < json_size(hosts); i++)
		if (json_has_text(json_at(hosts, i), "host", host->name))
			return false;
	return true;
}

/* Fails while a job runs on the host, or may need a checkpoint from there. */
static int check_jobs(const struct job_queue *queue, const struct queue_loan *loan,
		      struct error *err)
{
	for (size_t i = 0; i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];
		const struct queue_host *host = queue_job_host(job, loan->machine);
		bool runs = queue_job_slots(job) > 0;

		if (!host || !host->visited ||
		    (runs && !host->has && job->run_dir && has_moved(job, host)))
			continue;
		if (runs && host->used)
			return error_set(err, "job %u has not left it yet", job->id);
		if (job->state != QUEUE_REMOVED && !job->succeeded && job->run_dir &&
		    !catalog_is_collected(job->run_dir))
			return error_set(err,
					 "it may have the only copy of a checkpoint of job %u, "
					 "until that job resumes or is removed",
					 job->id);
	}
	return 0;
}

static int check_loan(const struct job_queue *queue, const struct json *event, struct error *err)
{
	const char *name = json_get_text(event, "host"), *machine = json_get_text(event, "machine");
	const struct queue_loan *loan = queue_loan_find(queue, name);

	if (strcmp(machine, "local") == 0)
		return error_set(err, "it is the queue's own machine");
	if (!loan || loan->state == LOAN_RETURNED)
		loan = queue_loan_of(queue, machine);
	if (loan && (strcmp(loan->machine, machine) != 0 ||
		     !json_has_text(loan->facts, "settings", json_get_text(event, "settings"))))
		return error_set(err, "it is on loan with other settings; reclaim '%s' first",
				 loan->name);
	for (size_t i = 0; !loan && i < queue->count; i++)
		if (!queue_job_is_over(&queue->jobs[i]) && queue_job_host(&queue->jobs[i], machine))
			return error_set(err, "it is one of the --hosts of job %u",
					 queue->jobs[i].id);
	return 0;
}

static struct json *lend_event(struct host *host)
{
	struct json *event = journal_event("lend", 0);
	SCOPED_FREE char *machine = queue_machine_name(host);
	SCOPED_BUF struct buf settings = { 0 };

	hosts_print(&(struct hosts){ .entries = host, .count = 1 }, &settings);
	json_add_text(event, "host", host->name);
	json_add_text(event, "machine", machine);
	json_add_count(event, "slots", host->slots);
	json_add_text(event, "gpus", queue_allowed_gpus(host, &(struct opt_texts){ 0 }));
	json_add_text(event, "settings", buf_text(&settings));
	return event;
}

/* A host with a wrong or former address cannot be returned, so new settings end its reclaim. */
static void end_replaced(struct job_queue *queue, const struct json *event, struct json *events)
{
	const struct queue_loan *loan = queue_loan_find(queue, json_get_text(event, "host"));
	struct json *end;

	if (!loan || loan->state != LOAN_RECLAIMING ||
	    json_has_text(loan->facts, "settings", json_get_text(event, "settings")) ||
	    check_jobs(queue, loan, IGNORE_ERROR) < 0)
		return;
	end = journal_event("return", 0);
	json_add_text(end, "host", loan->name);
	queue_loans_apply(queue, end);
	json_add(events, NULL, end);
}

/* A host keeps the number under which it was lent. */
static void keep_numbers(const struct job_queue *queue, struct hosts *hosts)
{
	SCOPED(opt_texts_release) struct opt_texts known = { 0 };

	for (size_t i = 0; i < hosts->count; i++) {
		SCOPED_FREE char *machine = queue_machine_name(&hosts->entries[i]);
		const struct queue_loan *loan = queue_loan_of(queue, machine);

		if (loan)
			opt_texts_add(&known, loan->name);
	}
	hosts_keep_numbers(hosts, &known);
}

/* Checks all hosts before it writes any event. A name as `reclaim` prints it keeps the settings of
 * its last loan. Requires the journal's lock. */
static int lend_hosts(struct job_queue *queue, struct hosts *hosts, const char *spec,
		      struct error *err)
{
	SCOPED_JSON struct json *events = json_array_new();
	SCOPED_FREE char *names = xasprintf(",%s,", spec);

	keep_numbers(queue, hosts);
	for (size_t i = 0; i < hosts->count; i++) {
		const struct queue_loan *loan = queue_loan_find(queue, hosts->entries[i].name);
		SCOPED_FREE char *name = xasprintf(",%s,", hosts->entries[i].name);
		SCOPED_JSON struct json *event = loan && strstr(names, name)
							 ? json_clone(loan->facts)
							 : lend_event(&hosts->entries[i]);

		json_add_real(event, "at", clock_wall());
		end_replaced(queue, event, events);
		if (check_loan(queue, event, err) < 0) {
			error_prefix(err, "cannot lend '%s'", hosts->entries[i].name);
			return EXIT_USAGE;
		}
		if (loan && loan->state == LOAN_LENT)
			continue;
		queue_loans_apply(queue, event); /* a later host may be the same machine */
		json_add(events, NULL, TAKE(event));
	}
	for (size_t i = 0; i < json_size(events); i++)
		if (journal_add(&queue->journal, json_at(events, i), err) < 0)
			return EXIT_FAILED;
	return EXIT_DONE;
}

int queue_lend(struct job_queue *queue, const struct flags *flags)
{
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	SCOPED_JSON struct json *json = json_object_new();
	struct json *names = json_add_array(json, "hosts");
	int status = EXIT_FAILED;
	struct error err;

	if (network_flags_hosts(&hosts, flags->operands[1], &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (server_retire(queue, false, &err) == 0 && job_queue_lock(queue, &err) == 0)
		status = lend_hosts(queue, &hosts, flags->operands[1], &err);
	journal_unlock(&queue->journal);
	if (status != EXIT_DONE)
		return output_failure(status, &err);
	for (size_t i = 0; i < hosts.count; i++) {
		json_add_text(names, NULL, hosts.entries[i].name);
		log_info("'%s' is on loan to the queue", hosts.entries[i].name);
	}
	if (flags->json)
		output_json(json);
	return EXIT_DONE;
}

static struct target *find_target(const struct reclaim *reclaim, const char *name)
{
	for (size_t i = 0; i < reclaim->count; i++)
		if (strcmp(reclaim->targets[i].name, name) == 0)
			return &reclaim->targets[i];
	return NULL;
}

static void add_target(struct reclaim *reclaim, const char *name)
{
	if (!find_target(reclaim, name))
		ARRAY_APPEND(reclaim->targets, reclaim->count,
			     (struct target){ .name = xstrdup(name), .status = EXIT_FAILED });
}

static void reclaim_release(struct reclaim *reclaim)
{
	for (size_t i = 0; i < reclaim->count; i++)
		free(reclaim->targets[i].name);
	free(reclaim->targets);
}

/* Records that the targets are being reclaimed, or that the free ones are returned. */
static int record(struct reclaim *reclaim, bool returns, struct error *err)
{
	for (size_t i = 0; i < reclaim->count; i++) {
		const struct target *target = &reclaim->targets[i];
		const struct queue_loan *loan = queue_loan_find(reclaim->queue, target->name);
		SCOPED_JSON struct json *event = journal_event(returns ? "return" : "reclaim", 0);

		if (!loan)
			continue;
		json_add_text(event, "host", target->name);
		if ((returns ? loan->state == LOAN_RECLAIMING && target->status == EXIT_DONE
			     : loan->state != LOAN_RETURNED && !loan->counted) &&
		    journal_add(&reclaim->queue->journal, event, err) < 0)
			return -1;
	}
	return 0;
}

static int choose_named(struct reclaim *reclaim, const char *spec, struct error *err)
{
	SCOPED(hosts_release) struct hosts hosts = { 0 };

	if (queue_loan_find(reclaim->queue, spec))
		add_target(reclaim, spec);
	else if (network_flags_hosts(&hosts, spec, err) < 0)
		return -1;
	keep_numbers(reclaim->queue, &hosts);
	for (size_t i = 0; i < hosts.count; i++)
		add_target(reclaim, hosts.entries[i].name);
	return 0;
}

/* Logs in. With `kills`, kills our processes, and returns 1 if there were any. */
static int check_host(const struct queue_loan *loan, bool kills, struct error *err)
{
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	struct ssh *ssh;
	int status = 0;

	if (queue_loan_load(&hosts, loan, err) < 0 ||
	    ssh_connect_anew(&ssh, hosts.entries, NULL, err) < 0)
		return -1;
	if (kills)
		status = host_kill(ssh, hosts.entries->env[hosts.entries->env_count - 1], "",
				   KILL_S, err);
	ssh_close(ssh);
	if (status > 0)
		error_set(err, "our processes there have not exited yet");
	return status;
}

static void probe_target(void *arg, size_t i)
{
	const struct reclaim *probes = arg;
	struct target *target = &probes->targets[i];

	if (check_host(queue_loan_find(probes->queue, target->name), false, &target->why) < 0)
		target->status = EXIT_LOST;
}

/* Finds the unreachable hosts if there is a choice. They are idle, and would seem the cheapest. */
static void probe(struct reclaim *probes, size_t wanted)
{
	size_t counted = 0;

	for (size_t i = 0; i < probes->queue->loan_count; i++) {
		if (probes->queue->loans[i].counted)
			counted++;
		else if (probes->queue->loans[i].state != LOAN_RETURNED)
			add_target(probes, probes->queue->loans[i].name);
	}
	if (counted < wanted && wanted < counted + probes->count)
		fanout_each(probes->count, WIDTH, probe_target, probes);
}

/* Chooses hosts until `wanted` have been reclaimed in all. Skips those that failed their probe. */
static void choose_cheapest(struct reclaim *reclaim, const struct reclaim *probes, size_t wanted)
{
	const struct job_queue *queue = reclaim->queue;
	SCOPED_FREE struct reclaim_host *hosts = NULL;
	size_t count = 0;

	for (size_t i = 0; i < queue->loan_count; i++) {
		const struct queue_loan *loan = &queue->loans[i];
		const struct target *probed = find_target(probes, loan->name);

		if (loan->counted)
			add_target(reclaim, loan->name);
		if (loan->state != LOAN_RETURNED && (!probed || probed->status != EXIT_LOST))
			ARRAY_APPEND(hosts, count,
				     (struct reclaim_host){
					     loan->machine,
					     .chosen = find_target(reclaim, loan->name) });
	}
	if (reclaim->count < wanted)
		reclaim_choose(queue, hosts, count, wanted - reclaim->count);
	for (size_t i = 0; i < count; i++)
		if (hosts[i].chosen)
			add_target(reclaim, queue_loan_of(queue, hosts[i].machine)->name);
}

/* Waits until the server has withdrawn its claim, which is its last login to the host. A server
 * that hangs must not keep the host from its lender. */
static void await_withdrawal(const struct job_queue *queue, const struct queue_loan *loan)
{
	double deadline = clock_now() + WITHDRAW_S;

	while (server_is_active(queue) && clock_now() < deadline) {
		SCOPED_JSON struct json *view = queue_serve_view(queue);

		if (json_get(json_get(view, "withdrawn"), loan->name))
			return;
		clock_sleep(LOOK_S);
	}
}

static void check_target(void *arg, size_t i)
{
	const struct reclaim *reclaim = arg;
	struct target *target = &reclaim->targets[i];
	const struct queue_loan *loan = queue_loan_find(reclaim->queue, target->name);

	target->status = EXIT_FAILED;
	if (!loan) {
		target->status = EXIT_USAGE;
		error_set(&target->why, "it was never lent; see `dstrain queue`");
	} else if (loan->state == LOAN_RETURNED) {
		target->status = EXIT_DONE;
	} else if (loan->state == LOAN_LENT) {
		error_set(&target->why, "it has been lent again");
	} else if (check_jobs(reclaim->queue, loan, &target->why) == 0) {
		int found = check_host(loan, true, &target->why);

		if (found == 0)
			await_withdrawal(reclaim->queue, loan);
		target->status = found < 0 ? EXIT_LOST : found ? EXIT_FAILED : EXIT_DONE;
	}
}

/* Returns the free hosts to their lender. Returns the time until the next check; 0: none. */
static double check_targets(struct reclaim *reclaim, struct error *err)
{
	struct job_queue *queue = reclaim->queue;
	double wait_s = 0;

	queue_serve_start(queue);
	if (job_queue_read(queue, err) < 0)
		return -1;
	fanout_each(reclaim->count, WIDTH, check_target, reclaim);
	for (size_t i = 0; i < reclaim->count; i++) {
		const struct target *target = &reclaim->targets[i];

		if (target->status != EXIT_DONE && target->status != EXIT_USAGE &&
		    queue_loan_find(queue, target->name)->state == LOAN_RECLAIMING)
			wait_s = fmax(wait_s, target->status == EXIT_LOST ? RETRY_S : LOOK_S);
	}
	if (job_queue_lock(queue, err) < 0 || record(reclaim, true, err) < 0)
		wait_s = -1;
	journal_unlock(&queue->journal);
	return wait_s;
}

static int report(const struct reclaim *reclaim, size_t wanted, bool as_json)
{
	SCOPED_JSON struct json *json = json_object_new();
	struct json *hosts = json_add_array(json, "hosts");
	struct json *pending = json_add_array(json, "pending");
	enum exit_status status = reclaim->count < wanted ? EXIT_FAILED : EXIT_DONE;

	for (size_t i = 0; i < reclaim->count; i++) {
		const struct target *target = &reclaim->targets[i];

		if (target->status != EXIT_DONE) {
			struct json *entry = json_add_object(pending, NULL);

			json_add_text(entry, "host", target->name);
			json_add_text(entry, "why", target->why.text);
			log_error("cannot return '%s': %s", target->name, target->why.text);
			status = status == EXIT_LOST ? status : target->status;
		} else if (as_json) {
			json_add_text(hosts, NULL, target->name);
		} else {
			puts(target->name);
		}
	}
	if (as_json)
		output_json(json);
	if (reclaim->count < wanted)
		log_error("reclaimed %zu of %zu hosts; no other host is on loan",
			  reclaim->count - json_size(pending), wanted);
	return (int)status;
}

int queue_reclaim(struct job_queue *queue, const struct flags *flags, double timeout_s)
{
	SCOPED(reclaim_release) struct reclaim reclaim = { .queue = queue };
	SCOPED(reclaim_release) struct reclaim probes = { .queue = queue };
	double deadline = clock_now() + timeout_s, wait_s;
	uint64_t wanted = 0;
	struct error err;
	bool named = flags->operand_count > 2 || units_count(&wanted, flags->operands[1], &err) < 0;
	int status;

	for (size_t i = 1; named && i < flags->operand_count; i++)
		if (choose_named(&reclaim, flags->operands[i], &err) < 0)
			return output_failure(EXIT_USAGE, &err);
	probe(&probes, wanted);
	status = job_queue_lock(queue, &err);
	if (status == 0 && wanted) {
		choose_cheapest(&reclaim, &probes, wanted);
		choose_cheapest(&reclaim, &(struct reclaim){ 0 },
				wanted); /* then unreachable hosts */
	}
	if (status == 0)
		status = record(&reclaim, false, &err);
	journal_unlock(&queue->journal);
	if (status < 0)
		return output_failure(EXIT_FAILED, &err);
	while ((wait_s = check_targets(&reclaim, &err)) > 0 && clock_now() + wait_s < deadline)
		clock_sleep(wait_s);
	return wait_s < 0 ? output_failure(EXIT_FAILED, &err)
			  : report(&reclaim, wanted, flags->json);
}

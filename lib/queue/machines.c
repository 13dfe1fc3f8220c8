/* The machines of all jobs of a queue: their slots, and who else uses them. */
#define _GNU_SOURCE /* pipe2 */
#include "lib/queue/machines.h"

#include <fcntl.h>
#include <limits.h>
#include <math.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/utf8.h"
#include "lib/config/owner.h"
#include "lib/hosts/hosts_load.h"
#include "lib/protocol/control.h"
#include "lib/queue/job_queue.h"
#include "lib/ssh/ssh.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/thread.h"

#define ANSWER_S 20.0
#define MARKER	 "dstrain-slots"
#define ASK_S	 60.0 /* between two queries */
#define USED_S	 15.0 /* the same for machines that others use, or that do not answer */
#define SOON_S	 0.5  /* the same while a job waits for others; grows to USED_S over SSH */
#define CLAIM_S	 180  /* a claim that is not renewed expires */

enum { WIDTH = 32, USERS = 8, NAME = 80 };

/*
 * Prints "clock BUSY HOUR MINUTE" for its owner (lib/config/owner.h), "gpus N", "slot NUMBER OWNER"
 * for each locked slot (/proc/locks has the inodes), and "claim,SLOTS,WAITS,TIME,QUEUE" for each
 * claim. A claim is the name of an empty directory, because mkdir and rmdir are atomic and follow
 * no links in the shared directory. Reads the variables `own` and `claim`. A host that restricts
 * its visible GPUs reports none, so that jobs inherit the restriction.
 */
static const char script[] = "echo " MARKER "\n"
			     "set -- $(date \"+%H %M %s\"); new=claim,$claim,$3,$own\n"
			     "[ -e ~/" OWNER_FILE " ]; echo \"clock $? $*\"\n"
			     "set -- /dev/nvidia[0-9]*\n"
			     "[ -e \"$1\" -a -z \"${CUDA_VISIBLE_DEVICES+x}\" ] && echo gpus $#\n"
			     "dir=${DSTRAIN_SLOTS:-" CONTROL_SLOTS_DIR "}\n"
			     "[ -d \"$dir\" ] || mkdir -m 1777 \"$dir\" 2>/dev/null\n"
			     "cd \"$dir\" 2>/dev/null || exit 0\n"
			     "[ \"$claim\" = 0,0 ] || mkdir \"$new\" 2>/dev/null\n"
			     "ls -i | while read -r inode slot; do\n"
			     "case $slot in\n"
			     "\"$new\") ;;\n"
			     "claim,*,\"$own\") rmdir \"$slot\" 2>/dev/null ;;\n"
			     "claim,*) echo \"$slot\" ;;\n"
			     "*) grep -q \" FLOCK .*:$inode 0 EOF\" /proc/locks || continue\n"
			     "read -r owner <\"$slot\"\n"
			     "echo \"slot $slot $owner\" ;;\n"
			     "esac\n"
			     "done\n"
			     ":\n";

struct machine_query {
	struct host host;
	struct buf script;
	struct buf answer;
	struct error err;
	int status, wake; /* a descriptor to write to in the end */
	volatile int stop;
	atomic_bool done;
	pthread_t thread;
	bool threaded;
};

size_t machines_index(const struct machines *machines, const char *name)
{
	size_t i = 0;

	while (i < machines->count && strcmp(machines->entries[i].name, name) != 0)
		i++;
	return i;
}

struct machine *machines_find(const struct machines *machines, const char *name)
{
	size_t i = machines_index(machines, name);

	return i < machines->count ? &machines->entries[i] : NULL;
}

static void machine_release(struct machine *machine)
{
	free(machine->name);
	free(machine->label);
	free(machine->users);
	free(machine->error);
	free(machine->workers);
}

static void add_host(struct machines *machines, const struct queue_job *job,
		     const struct queue_host *host)
{
	struct machine *machine = machines_find(machines, host->machine);
	size_t slots = 0; /* of all the job's hosts on this machine */

	for (size_t k = 0; k < job->host_count; k++)
		if (strcmp(job->hosts[k].machine, host->machine) == 0)
			slots += job->hosts[k].slots;
	if (!machine) {
		machines->entries =
			xrealloc(machines->entries, machines->count + 1, sizeof(*machine));
		machine = &machines->entries[machines->count++];
		*machine = (struct machine){ .name = xstrdup(host->machine),
					     .label = xstrdup(host->name) };
	}
	machine->job = job->id;
	if (slots > machine->slots)
		machine->slots = slots;
}

void machines_update(struct machines *machines, const struct job_queue *queue)
{
	size_t kept = 0;

	for (size_t i = 0; i < machines->count; i++)
		machines->entries[i].slots = 0;
	for (size_t i = 0; i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];

		for (size_t k = 0; (!queue_job_is_over(job) || job->stops) && k < job->host_count;
		     k++)
			add_host(machines, job, &job->hosts[k]);
	}
	for (size_t i = 0; i < machines->count; i++)
		if (machines->entries[i].slots || machines->entries[i].query ||
		    machines->entries[i].sent.slots || machines->entries[i].sent.waits)
			machines->entries[kept++] = machines->entries[i];
		else
			machine_release(&machines->entries[i]);
	machines->count = kept;
	for (size_t i = 0; i < machines->count; i++) {
		const struct queue_loan *loan = queue_loan_of(queue, machines->entries[i].name);

		machines->entries[i].loaned = loan != NULL;
		machines->entries[i].reclaimed = loan && loan->state == LOAN_RECLAIMING;
	}
}

size_t machine_usable(const struct machine *machine)
{
	size_t free = machine->slots > machine->others ? machine->slots - machine->others : 0;

	if (machine->asked == 0 || machine->error || machine->reclaimed)
		return 0;
	return free > machine->kept ? free : machine->kept;
}

static int query_here(struct machine_query *query)
{
	char shell[] = "/bin/sh", flag[] = "-c";
	char *const argv[] = { shell, flag, query->script.data, NULL };

	return child_run(argv, ANSWER_S, &query->answer, &query->err);
}

static void *query_run(void *arg)
{
	struct machine_query *query = arg;
	struct ssh_command command = { .marker = MARKER,
				       .input = &query->script,
				       .timeout_s = ANSWER_S,
				       .stop = &query->stop };
	struct ssh *ssh = NULL;

	query->status = ssh_connect_anew(&ssh, &query->host, &query->stop, &query->err);
	if (query->status == 0)
		query->status = ssh_run(ssh, &command, &query->answer, &query->err);
	ssh_close(ssh);
	atomic_store(&query->done, true);
	file_write_all(query->wake, "", 1);
	return NULL;
}

/* Reads the machine's SSH settings from its job's hosts file, or from its loan. */
static int find_host(struct machine_query *query, const struct job_queue *queue,
		     const struct machine *machine)
{
	const struct queue_job *job = job_queue_find(queue, machine->job);
	const struct queue_host *host = job ? queue_job_host(job, machine->name) : NULL;
	const struct queue_loan *loan = queue_loan_of(queue, machine->name);
	SCOPED_FREE char *path = job_queue_file(queue, machine->job, "all-hosts.yaml");
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	size_t i = loan ? 0 : host ? (size_t)(host - job->hosts) : SIZE_MAX;

	if ((loan ? queue_loan_load(&hosts, loan, &query->err)
		  : hosts_load_stored(&hosts, path, &query->err)) < 0)
		return -1;
	if (i >= hosts.count)
		return error_set(&query->err,
				 "the hosts file '%s' has changed; add job %u to the queue again",
				 path, machine->job);
	query->host = hosts.entries[i];
	hosts.entries[i] = (struct host){ 0 };
	return 0;
}

/* Starts a thread; this machine answers at once, as programs start from the main thread. */
static void machine_ask(struct machine *machine, const struct job_queue *queue, const char *own,
			int wake)
{
	struct machine_query *query = xcalloc(1, sizeof(*query));
	bool local = strcmp(machine->name, "local") == 0;

	machine->began = machine->began > 0 ? machine->began : clock_now();
	machine->sent = machine->claim;
	machine->granted = numbers_min(machine->granted, machine->claim.slots);
	buf_addf(&query->script, "own=%s claim=%zu,%d\n%s", shell_quote(own).text,
		 machine->claim.slots, machine->claim.waits, script);
	query->wake = wake;
	query->status = find_host(query, queue, machine);
	if (local)
		query->status = query_here(query);
	machine->query = query;
	if (!local && query->status == 0) {
		query->threaded = thread_start(&query->thread, query_run, query, &query->err) == 0;
		if (query->threaded)
			return;
		query->status = -1;
	}
	atomic_store(&query->done, true);
	file_write_all(wake, "", 1);
}

static bool is_due(const struct machine *machine)
{
	double age_s = machine->error || machine->users ? USED_S : ASK_S;
	double waited_s = machine->asked - machine->waits_since;

	if (machine->claim.waits)
		age_s = strcmp(machine->name, "local") == 0 ? SOON_S
							    : fmin(SOON_S + waited_s / 4, USED_S);
	if (machine->reclaimed && !machine->sent.slots && !machine->worker_count && !machine->error)
		age_s = INFINITY; /* it may be returned at any moment */
	return machine->asked <= machine->needed || clock_now() >= machine->asked + age_s ||
	       machine->claim.slots != machine->sent.slots ||
	       machine->claim.waits != machine->sent.waits;
}

void machines_query(struct machines *machines, const struct job_queue *queue)
{
	size_t asked = 0;

	if (!machines->wake[1] && pipe2(machines->wake, O_CLOEXEC | O_NONBLOCK) < 0)
		return;
	for (size_t i = 0; i < machines->count; i++)
		asked += machines->entries[i].query != NULL;
	for (size_t i = 0; i < machines->count && asked < WIDTH; i++) {
		struct machine *machine = &machines->entries[i];

		if (machine->query || !is_due(machine))
			continue;
		machine_ask(machine, queue, machines->own, machines->wake[1]);
		asked++;
	}
}

bool machines_are_busy(const struct machines *machines)
{
	for (size_t i = 0; i < machines->count; i++)
		if (machines->entries[i].query && machines->entries[i].asked > 0 &&
		    !machines->entries[i].silent)
			return true;
	return false;
}

int machines_poll(const struct machines *machines)
{
	return machines->wake[1] ? machines->wake[0] : -1;
}

/* Locks and claims of others, by their names. */
struct users {
	char names[USERS][NAME];
	size_t locked[USERS], claimed[USERS], count;
	long long now; /* on the machine's clock */
};

/* Returns the index of a user. All who do not fit share the last one. */
static size_t find_user(struct users *users, char *name)
{
	size_t i = 0;

	utf8_mask_controls(name);
	while (i < users->count && strcmp(users->names[i], name) != 0)
		i++;
	if (i == USERS)
		return USERS - 1;
	if (i == users->count)
		snprintf(users->names[users->count++], NAME, "%s", name);
	return i;
}

static void take_claim(struct machine *machine, struct users *users, const char *line)
{
	char owner[NAME];
	unsigned slots, waits;
	long long at;
	size_t user;

	if (sscanf(line, "claim,%6u,%1u,%18lld,%79s", &slots, &waits, &at, owner) != 4 ||
	    llabs(users->now - at) > CLAIM_S)
		return;
	machine->wanted |= waits != 0;
	if (!slots)
		return;
	user = find_user(users, owner);
	if (slots > users->claimed[user])
		users->claimed[user] = slots;
}

/* Our jobs keep the first slots if they took them before others came, who then have later ones. */
static void take_line(struct machine *machine, struct users *users, const char *line,
		      const char *own)
{
	char owner[NAME], job[16];
	unsigned gpu = MACHINE_GPUS, id;
	unsigned long slot;

	take_claim(machine, users, line);
	if (sscanf(line, "clock %*d %*d %*d %18lld", &users->now) == 1 ||
	    sscanf(line, "gpus %zu", &machine->gpus) == 1 ||
	    sscanf(line, "slot %lu %79s %15s %*d %u", &slot, owner, job, &gpu) < 3)
		return;
	if (strcmp(owner, own) == 0 && strcmp(job, "-") != 0) {
		machine->kept += slot < machine->slots;
		if (sscanf(job, "%9u", &id) == 1)
			ARRAY_APPEND(machine->workers, machine->worker_count, id);
		return;
	}
	machine->others++;
	if (gpu < MACHINE_GPUS && machine->gpu_users[gpu] < UCHAR_MAX)
		machine->gpu_users[gpu]++;
	users->locked[find_user(users, owner)]++;
}

static void take_answer(struct machine *machine, const struct buf *answer, const char *own)
{
	struct users users = { .count = 0 };
	SCOPED_BUF struct buf text = { 0 };
	const char *line = buf_text(answer);

	machine->others = machine->kept = machine->gpus = 0;
	machine->claimed = machine->worker_count = 0;
	machine->wanted = false;
	memset(machine->gpu_users, 0, sizeof(machine->gpu_users));
	for (; line; line = strchr(line, '\n') ? strchr(line, '\n') + 1 : NULL)
		take_line(machine, &users, line, own);
	for (size_t i = 0; i < users.count; i++) {
		size_t unlocked = users.claimed[i] - numbers_min(users.locked[i], users.claimed[i]);
		size_t slots = users.locked[i] + unlocked;

		machine->claimed += unlocked;
		buf_addf(&text, "%s%s, %zu slot%s", i ? "; " : "", users.names[i], slots,
			 slots == 1 ? "" : "s");
	}
	free(machine->users);
	machine->users = users.count ? buf_take(&text) : NULL;
}

/* Hours and OWNER_FILE count here; a run notices the rest when it begins there. */
static char *owner_error(const struct machine_query *query)
{
	const struct owner *owner = &query->host.owner;
	const char *clock = strstr(buf_text(&query->answer), "clock ");
	struct owner_sample sample = { .input_s = INFINITY };
	struct owner_load load = { 0 };
	SCOPED_BUF struct buf why = { 0 };
	int missing, hour, minute;

	if (!owner->given || !clock ||
	    sscanf(clock, "clock %d %d %d", &missing, &hour, &minute) != 3)
		return NULL;
	sample.busy = missing == 0;
	sample.minute = hour * 60 + minute;
	buf_addf(&why, "host '%s' is reserved for its local user: ", query->host.name);
	return owner_needs(owner, &load, &sample, &why) ? buf_take(&why) : NULL;
}

/* Waits for the thread, if there is one. */
static void end_query(struct machine *machine)
{
	if (machine->query->threaded)
		pthread_join(machine->query->thread, NULL);
	host_release(&machine->query->host);
	buf_release(&machine->query->answer);
	buf_release(&machine->query->script);
	free(TAKE(machine->query));
}

void machines_take(struct machines *machines)
{
	char bytes[WIDTH];

	while (machines->wake[1] && read(machines->wake[0], bytes, sizeof(bytes)) > 0)
		;
	for (size_t i = 0; i < machines->count; i++) {
		struct machine *machine = &machines->entries[i];
		const struct machine_query *query = machine->query;

		if (!query || !atomic_load(&query->done))
			continue;
		machine->asked = clock_now();
		free(machine->error);
		machine->error = query->status < 0 ? xstrdup(query->err.text) : owner_error(query);
		machine->silent = query->status < 0;
		machine->granted = machine->silent ? 0 : machine->sent.slots;
		if (!machine->silent)
			take_answer(machine, &query->answer, machines->own);
		end_query(machine);
	}
}

void machines_release(struct machines *machines)
{
	for (size_t i = 0; i < machines->count; i++)
		if (machines->entries[i].query)
			machines->entries[i].query->stop = 1;
	for (size_t i = 0; i < machines->count; i++) {
		if (machines->entries[i].query)
			end_query(&machines->entries[i]);
		machine_release(&machines->entries[i]);
	}
	if (machines->wake[1]) {
		file_close(&machines->wake[0]);
		file_close(&machines->wake[1]);
	}
	free(machines->entries);
	free(machines->own);
	*machines = (struct machines){ 0 };
}

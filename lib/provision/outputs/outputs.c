/* Keeps a copy of a program's output files in the run directory, and restores them to the hosts. */
#include "lib/provision/outputs/outputs.h"

#include <math.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/workdir.h"
#include "lib/provision/outputs/output_host.h"
#include "lib/provision/outputs/output_round.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/layout.h"
#include "lib/ssh/ssh.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "lib/system/thread.h"

#define LOOK_S 0.02
#define SLOW_S 2.0 /* duration of the last collection after which it is announced */
#define PAUSES 4   /* collections use the network for at most a fifth of the time */

enum { RECORD_VERSION = 2 };

struct outputs {
	struct outputs_env env;
	struct output_round round; /* the hosts of the latest start */
	char *record;
	bool begun;	     /* some start has succeeded */
	bool runs;	     /* the thread exists */
	struct error missed; /* why the last collection is incomplete; empty: it is not */
	pthread_t thread;
	_Atomic enum output_moment moment;
	atomic_bool ended;
	volatile int cancelled;
};

static struct output_host *add_host(struct output_round *round, char *name)
{
	round->hosts = xgrow(round->hosts, round->count, sizeof(*round->hosts));
	round->hosts[round->count] = (struct output_host){ .name = name };
	return &round->hosts[round->count++];
}

static void release_hosts(struct output_round *round)
{
	for (size_t i = 0; i < round->count; i++)
		output_host_release(&round->hosts[i]);
	free(round->hosts);
	round->hosts = NULL;
	round->count = 0;
}

/* Caller frees. */
static char *joined_patterns(const struct outputs *outputs)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < outputs->env.patterns->count; i++)
		buf_addf(&text, "%s\n", outputs->env.patterns->values[i]);
	return buf_take(&text);
}

static void save_record(const struct outputs *outputs)
{
	char *patterns = joined_patterns(outputs);
	SCOPED_BUF struct buf bytes = { 0 };
	struct error err;

	wire_put_u32(&bytes, RECORD_VERSION);
	wire_put_text(&bytes, outputs->round.complete ? patterns : "");
	free(patterns);
	for (size_t i = 0; i < outputs->round.count; i++) {
		const struct output_host *host = &outputs->round.hosts[i];

		wire_put_text(&bytes, host->name);
		wire_put_u64(&bytes, host->known.count);
		for (size_t k = 0; k < host->known.count; k++)
			output_file_put(&bytes, &host->known.entries[k]);
	}
	if (file_write(outputs->record, bytes.data, bytes.length, &err) < 0)
		log_debug("%s", err.text);
}

static void load_record(struct outputs *outputs)
{
	SCOPED_FREE char *patterns = joined_patterns(outputs), *collected = NULL;
	SCOPED_BUF struct buf bytes = { 0 };
	struct error ignored;
	struct wire wire;

	file_read(&bytes, outputs->record, SIZE_MAX / 2, &ignored);
	wire = wire_reader(buf_text(&bytes), bytes.length);
	wire.failed |= wire_get_u32(&wire) != RECORD_VERSION;
	collected = wire_get_text(&wire);
	while (wire.left && !wire.failed) {
		struct output_host *host = add_host(&outputs->round, wire_get_text(&wire));

		for (uint64_t left = wire_get_u64(&wire); left > 0 && !wire.failed; left--) {
			struct output_file file = output_file_get(&wire);

			output_files_add(&host->known, &file);
			free(file.name);
		}
	}
	if (wire.failed)
		release_hosts(&outputs->round);
	outputs->round.complete = !wire.failed && strcmp(collected, patterns) == 0;
}

struct outputs *outputs_new(const struct outputs_env *env)
{
	struct outputs *outputs = xcalloc(1, sizeof(*outputs));

	outputs->env = *env;
	outputs->round = (struct output_round){ .run_dir = env->run_dir,
						.patterns = env->patterns,
						.width = env->width };
	outputs->record = path_join(env->run_dir, RUNDIR_WORK "/outputs");
	if (env->resumes)
		load_record(outputs);
	return outputs;
}

/* Gives the hosts of a round their sessions; with NULL, takes them away. */
static void seat(const struct outputs *outputs, struct output_round *round,
		 const struct host_sessions *sessions)
{
	for (size_t i = 0; i < round->count; i++) {
		struct output_host *host = &round->hosts[i];

		ssh_close(host->own);
		free(host->root);
		*host = (struct output_host){ .name = host->name, .known = host->known };
		for (size_t k = 0; sessions && k < sessions->count; k++) {
			const struct host_session *session = &sessions->entries[k];

			if (strcmp(session->host->name, host->name) != 0 || host->session)
				continue;
			host->session = session;
			host->number = (unsigned)k;
			host->stop = stop_flag();
			host->root = session->ssh ? workdir_path(session->cache_dir,
								 outputs->env.work_id)
						  : xstrdup(outputs->env.directory);
		}
	}
}

/* Large transfers would delay the heartbeats on the workers' connection. The OpenSSH client is not
 * started again, as it may need the user's security key. */
static void connect_own(struct output_host *host)
{
	struct ssh *shared = host->session->ssh;
	struct error err;

	if (shared && !host->own && ssh_is_builtin(shared) && ssh_is_reachable(shared) &&
	    ssh_connect_unless(&host->own, host->session->host, host->stop, &err) < 0)
		log_debug("%s", err.text);
}

static void collect_running(struct outputs *outputs, bool *warned)
{
	struct output_round *round = &outputs->round;

	for (size_t i = 0; i < round->count && outputs->moment == OUTPUT_RUNNING; i++)
		connect_own(&round->hosts[i]);
	output_round_collect(round, OUTPUT_RUNNING);
	save_record(outputs);
	for (size_t i = 0; i < round->count; i++) {
		struct output_host *host = &round->hosts[i];

		if (!host->failed)
			continue;
		if (!*warned && outputs->moment == OUTPUT_RUNNING)
			log_warn("%s: cannot copy the outputs, will try again: %s", host->name,
				 host->error.text);
		*warned = true;
		ssh_close(host->own);
		host->own = NULL;
	}
}

/* Thread function. */
static void *outputs_main(void *arg)
{
	struct outputs *outputs = arg;
	double every_s = outputs->env.every_s > 0 ? outputs->env.every_s : INFINITY;
	double due = clock_now() + every_s;
	bool warned = false;

	for (; outputs->moment == OUTPUT_RUNNING; clock_sleep(LOOK_S)) {
		double began = clock_now();

		if (began < due)
			continue;
		collect_running(outputs, &warned);
		due = clock_now() + fmax(every_s, PAUSES * (clock_now() - began));
	}
	output_round_collect(&outputs->round, outputs->moment);
	outputs->round.complete = true;
	for (size_t i = 0; i < outputs->round.count; i++)
		outputs->round.complete &= !outputs->round.hosts[i].failed;
	save_record(outputs);
	outputs->ended = true;
	return NULL;
}

static size_t take_failures(const struct output_round *round, const char *verb, int *status,
			    struct error *errors)
{
	size_t failed = 0;

	for (size_t i = 0; i < round->count; i++) {
		const struct output_host *host = &round->hosts[i];

		if (!host->session || !host->failed)
			continue;
		status[host->number] =
			error_set(&errors[host->number], "%s: cannot %s the outputs: %s",
				  host->name, verb, host->error.text);
		failed++;
	}
	return failed;
}

static int start_thread(struct outputs *outputs, struct error *err)
{
	for (size_t i = 0; i < outputs->round.count; i++)
		outputs->round.hosts[i].stop = &outputs->cancelled;
	outputs->moment = OUTPUT_RUNNING;
	outputs->ended = false;
	outputs->runs = thread_start(&outputs->thread, outputs_main, outputs, err) == 0;
	outputs->begun |= outputs->runs;
	return outputs->runs ? 0 : -1;
}

size_t outputs_begin(struct outputs *outputs, const struct host_sessions *sessions, int *status,
		     struct error *errors)
{
	struct output_round *before = &outputs->round, next = *before;
	bool unrecorded = before->count == 0 && outputs->env.resumes, has_local = false;
	size_t failed;

	next.hosts = NULL;
	next.count = 0;
	next.complete = false;
	for (size_t i = 0; i < sessions->count; i++) {
		if (!sessions->entries[i].ssh && has_local) /* they share one directory */
			continue;
		has_local |= !sessions->entries[i].ssh;
		add_host(&next, xstrdup(sessions->entries[i].host->name));
		if (unrecorded) /* the run had no `outputs` so far */
			add_host(before, xstrdup(sessions->entries[i].host->name));
	}
	seat(outputs, before, sessions);
	if (!before->complete)
		output_round_collect(before, OUTPUT_ABANDONED);
	failed = take_failures(before, "copy", status, errors);
	if (!failed) {
		seat(outputs, &next, sessions);
		output_round_restore(&next, before);
		failed = take_failures(&next, "restore", status, errors);
	}
	seat(outputs, before, NULL);
	release_hosts(failed ? &next : before);
	if (!failed)
		outputs->round = next;
	save_record(outputs);
	if (failed)
		return failed;
	status[0] = start_thread(outputs, &errors[0]);
	return status[0] < 0;
}

static void report_status(void *arg, struct json *out)
{
	(void)arg;
	json_add_text(out, "state", "stopping");
}

static void stop_by_server(void *arg, double grace_s, bool now)
{
	struct outputs *outputs = arg;

	(void)grace_s;
	stop_note(SIGTERM);
	if (now)
		outputs->cancelled = 1;
}

static void await_thread(struct outputs *outputs, struct control_server *server)
{
	const struct control_handlers handlers = { report_status, stop_by_server, outputs };
	double announced = clock_now() + SLOW_S;

	control_handlers(server, &handlers);
	for (; !outputs->ended; clock_sleep(LOOK_S)) {
		control_server_poll(server);
		if (stop_take() == SIGINT)
			outputs->cancelled = 1;
		if (clock_now() < announced)
			continue;
		log_info("copying the outputs; press Ctrl-C to leave them on the hosts");
		announced = INFINITY;
	}
	pthread_join(outputs->thread, NULL);
}

void outputs_end(struct outputs *outputs, bool finished, struct control_server *server)
{
	if (!outputs->runs)
		return;
	outputs->moment = finished ? OUTPUT_FINISHED : OUTPUT_INTERRUPTED;
	await_thread(outputs, server);
	outputs->runs = false;
	outputs->missed.text[0] = '\0';
	for (size_t i = 0; i < outputs->round.count; i++) {
		const struct output_host *host = &outputs->round.hosts[i];

		if (!host->failed)
			continue;
		log_warn("%s: cannot copy the latest outputs: %s", host->name, host->error.text);
		error_set(&outputs->missed,
			  "not all outputs were copied; they remain in '%s' on %s", host->root,
			  host->name);
	}
	seat(outputs, &outputs->round, NULL);
}

int outputs_report(const struct outputs *outputs, struct error *err)
{
	const struct opt_texts *patterns = outputs->env.patterns;
	char *home = path_join(outputs->env.run_dir, RUNDIR_OUTPUTS), size[32];
	struct output_files copies = { 0 };
	uint64_t bytes = 0;

	output_files_list(&copies, home, patterns, err);
	for (size_t i = 0; outputs->begun && !outputs->missed.text[0] && i < patterns->count; i++) {
		size_t k = 0;

		while (k < copies.count &&
		       !output_matches(patterns->values[i], copies.entries[k].name))
			k++;
		if (k == copies.count)
			log_warn("outputs: the program wrote no file that matches '%s'",
				 patterns->values[i]);
	}
	for (size_t i = 0; i < copies.count; i++)
		bytes += copies.entries[i].size;
	if (copies.count)
		log_info("outputs: %zu file%s (%s) in '%s'", copies.count,
			 copies.count == 1 ? "" : "s",
			 units_show_bytes(size, sizeof(size), (double)bytes), home);
	output_files_release(&copies);
	free(home);
	*err = outputs->missed;
	return err->text[0] ? -1 : 0;
}

void outputs_free(struct outputs *outputs)
{
	if (!outputs)
		return;
	release_hosts(&outputs->round);
	free(outputs->record);
	free(outputs);
}

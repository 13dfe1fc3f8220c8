/* Backs up a program's output files, and restores them to the hosts. */
#include "lib/provision/outputs/outputs.h"

#include <fcntl.h>
#include <math.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/backup/backup.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/workdir.h"
#include "lib/provision/outputs/output_host.h"
#include "lib/provision/outputs/output_limit.h"
#include "lib/provision/outputs/output_restore.h"
#include "lib/provision/outputs/output_round.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/notify.h"
#include "lib/rundir/rundir.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "lib/system/thread.h"

#define LOOK_S	0.02
#define SLOW_S	2.0 /* duration of the last collection after which it is announced */
#define PAUSES	4   /* collections use the hosts' disks for at most a fifth of the time */
#define WATCH_S 0.1 /* interval of listings during a save */
#define IDLE	5   /* they are so much rarer while nothing changes */

#define LOCAL "this machine" /* without patterns, the name of all local hosts */

enum { SHOWN_MODELS = 3, KEPT_BYTES = 256 << 10 };

struct outputs {
	struct outputs_env env;
	struct output_round round; /* the hosts of the latest start */
	char *home;
	struct host_session local; /* for LOCAL, whose files are available even without ranks */
	bool begun;		   /* some start has succeeded */
	bool in_place;		   /* the program runs, and needs no thread */
	bool runs;		   /* the thread exists */
	bool is_pending;	   /* outputs_finish has work to do */
	bool is_home;		   /* and has left no files on the hosts */
	bool has_warned, has_warned_left;
	_Atomic uint64_t step;
	struct error missed; /* why the last collection is incomplete; empty: it is not */
	pthread_t thread;
	_Atomic enum output_moment moment;
	atomic_bool ended, disk_full;
	volatile int cancelled;
};

struct outputs *outputs_new(const struct outputs_env *env)
{
	struct outputs *outputs = xcalloc(1, sizeof(*outputs));

	outputs->env = *env;
	outputs->round =
		(struct output_round){ .run_dir = env->run_dir,
				       .patterns = env->patterns,
				       .command = env->command,
				       .limit = env->limit,
				       .is_restart = env->resumes,
				       .local = { .is_users = env->is_users, .arg = env->arg },
				       .width = env->width };
	outputs->round.backup = backup_new(&(struct backup_env){ .kind = BACKUP_OUTPUTS,
								 .run_dir = env->run_dir,
								 .home = RUNDIR_OUTPUTS,
								 .patterns = env->patterns,
								 .id = env->work_id,
								 .files = env->files,
								 .coordinator = env->coordinator,
								 .width = env->width,
								 .grace_s = env->grace_s,
								 .alerts = env->alerts,
								 .resumes = env->resumes });
	outputs->home = path_join(env->run_dir, RUNDIR_OUTPUTS);
	if (env->resumes)
		output_round_load(&outputs->round);
	outputs->round.shares &= env->shares;
	return outputs;
}

/* Returns the time that a file would get now, which on a network file system is the server's. */
static uint64_t file_clock(const struct outputs *outputs)
{
	SCOPED_FREE char *path = path_join(outputs->env.run_dir, RUNDIR_WORK);
	struct output_file now = { .modified_ns = (uint64_t)(clock_wall() * 1e9) };
	struct stat about;

	if (utimensat(AT_FDCWD, path, NULL, 0) == 0 && stat(path, &about) == 0)
		output_file_describe(&now, &about);
	return now.modified_ns;
}

static const char *name_of(const struct outputs *outputs, const struct host_session *session)
{
	return session->ssh || !outputs->env.limit ? session->host->name : LOCAL;
}

static void seat_host(const struct outputs *outputs, struct output_host *host,
		      struct host_session *session, size_t number)
{
	const struct outputs_env *env = &outputs->env;

	host->session = session;
	if (session->ssh) {
		host->root = workdir_path(session->cache_dir, env->work_id);
		host->aside = xstrdup(".dstrain-old");
		host->store = backup_store_path(session->cache_dir, env->work_id, BACKUP_OUTPUTS);
	} else {
		host->root = xstrdup(env->directory);
		host->aside = xasprintf(".dstrain-old/%.3f", clock_wall());
		host->store = xstrdup(backup_local_store(outputs->round.backup));
	}
	host->client = (struct output_client){ session,
					       host->root,
					       host->aside,
					       host->store,
					       env->patterns,
					       .number = (unsigned)number,
					       .stop = stop_flag() };
}

/* Gives the hosts of a round their sessions; with NULL, takes them away. */
static void seat(struct outputs *outputs, struct output_round *round,
		 const struct host_sessions *sessions)
{
	for (size_t i = 0; i < round->count; i++) {
		struct output_host *host = &round->hosts[i];

		output_host_unseat(host);
		for (size_t k = 0; sessions && k < sessions->count && !host->session; k++)
			if (strcmp(name_of(outputs, &sessions->entries[k]), host->name) == 0)
				seat_host(outputs, host, &sessions->entries[k], k);
		if (sessions && !host->session && strcmp(host->name, LOCAL) == 0)
			seat_host(outputs, host, &outputs->local, sessions->count);
	}
}

/* Returns true if a host has failed. */
static bool report_running(struct outputs *outputs)
{
	struct output_round *round = &outputs->round;

	for (struct output_host *host = round->hosts; host < round->hosts + round->count; host++) {
		if (!outputs->has_warned_left && output_host_has(host, OUTPUT_LEFT)) {
			outputs->has_warned_left = true;
			output_limit_report(round);
		}
		if (!host->failed || outputs->moment != OUTPUT_RUNNING)
			continue;
		error_prefix(&host->error, "%s: cannot copy the outputs, will try again",
			     host->name);
		if (!outputs->has_warned)
			log_warn("%s", host->error.text);
		outputs->has_warned = true;
		backup_delay(round->backup, host->error.text);
		return true;
	}
	return false;
}

/* Returns the pause before the next round. The first save is frozen as soon as it has ended. */
static double collect_running(struct outputs *outputs)
{
	struct output_round *round = &outputs->round;
	double began = clock_now(), pause_s;
	bool was_first = round->is_first;
	enum output_result result;

	round->step = outputs->step;
	round->shares |= outputs->env.shares && round->step;
	result = output_round_collect(round, OUTPUT_RUNNING);
	pause_s = fmax(WATCH_S, PAUSES * (clock_now() - began));
	if (result == OUTPUT_ATTEMPTED || round->is_first != was_first)
		output_round_save(round);
	if (!report_running(outputs) && result == OUTPUT_UNFINISHED)
		return pause_s * (clock_now() > round->watch.changed + 2 * SLOW_S ? IDLE : 1);
	output_watch_reset(&round->watch);
	return fmax(pause_s, round->is_first ? fmin(IDLE * pause_s, outputs->env.every_s)
					     : outputs->env.every_s);
}

static void warn_outside(void *arg, size_t i)
{
	const struct outputs *outputs = arg;
	const struct output_host *host = &outputs->round.hosts[i];

	if (host->session->ssh && !host->failed && !host->session->is_dropped)
		output_host_warn_outside(host, outputs->env.command);
}

/* Returns a host whose files could not be frozen because its disk is full, or NULL. */
static const struct output_host *find_unstored(const struct output_round *round)
{
	for (const struct output_host *host = round->hosts; host < round->hosts + round->count;
	     host++)
		if (host->failed && host->error.kind == ERROR_WRITE)
			return host;
	return NULL;
}

/* The files stay on the hosts, so a run that is being stopped does not wait for disk space. */
static void collect_when_possible(struct outputs *outputs)
{
	double deadline = clock_now() + RUNDIR_WAIT_S;

	for (bool warned = false;; warned = true) {
		double began = clock_now(), due;
		const struct output_host *host;

		output_round_collect(&outputs->round, outputs->moment);
		host = outputs->moment == OUTPUT_FINISHED ? find_unstored(&outputs->round) : NULL;
		outputs->disk_full = host != NULL;
		if (host && !warned && !stop_signal())
			log_warn("%s: cannot copy the outputs: %s; free some disk space; trying "
				 "again for up to %.0f hours",
				 host->name, host->error.text, RUNDIR_WAIT_S / 3600);
		due = clock_now() + fmax(SLOW_S, PAUSES * (clock_now() - began));
		while (host && clock_now() < due && !stop_signal())
			clock_sleep(LOOK_S);
		if (!host || stop_signal() || clock_now() > deadline)
			return;
	}
}

static void collect_last(struct outputs *outputs)
{
	struct output_round *round = &outputs->round;

	if (!round->only_collects)
		round->local.until_ns = file_clock(outputs);
	round->shares |= outputs->env.shares && outputs->step;
	for (size_t i = 0; i < round->count && outputs->moment == OUTPUT_FINISHED; i++)
		round->hosts[i].outside_limit = round->limit;
	backup_refresh(round->backup);
	collect_when_possible(outputs);
	round->complete = true;
	for (size_t i = 0; i < round->count; i++)
		round->complete &= !round->hosts[i].failed && !round->hosts[i].session->is_dropped;
	round->only_collects = outputs->moment == OUTPUT_FINISHED && outputs->env.command->count;
	output_round_save(round);
	fanout_each(round->count, round->width, warn_outside, outputs);
}

/* Thread function. */
static void *outputs_main(void *arg)
{
	struct outputs *outputs = arg;
	double every_s = outputs->env.every_s > 0 ? outputs->env.every_s : INFINITY;
	double logs_due = clock_now() + every_s;
	double due =
		outputs->round.is_first ? clock_now() + fmin(every_s, IDLE * WATCH_S) : logs_due;

	for (; outputs->moment == OUTPUT_RUNNING; clock_sleep(LOOK_S)) {
		if (clock_now() < due || backup_is_busy(outputs->round.backup))
			continue;
		if (clock_now() >= logs_due) {
			outputs->round.is_due = true;
			logs_due = clock_now() + every_s;
		}
		due = collect_running(outputs);
		due += clock_now();
	}
	collect_last(outputs);
	outputs->ended = true;
	return NULL;
}

static size_t take_failures(const struct output_round *round, const char *verb, int *status,
			    struct error *errors)
{
	size_t failed = 0;

	for (size_t i = 0; i < round->count; i++) {
		const struct output_host *host = &round->hosts[i];
		size_t number = host->session && host->session->host ? host->client.number : 0;

		if (!host->session || !host->failed)
			continue;
		status[number] = error_set(&errors[number], "%s: cannot %s the outputs: %s",
					   host->name, verb, host->error.text);
		failed++;
	}
	return failed;
}

static int start_thread(struct outputs *outputs, struct error *err)
{
	for (size_t i = 0; i < outputs->round.count; i++)
		outputs->round.hosts[i].client.stop = &outputs->cancelled;
	outputs->moment = OUTPUT_RUNNING;
	outputs->ended = false;
	outputs->step = 0;
	outputs->runs = thread_start(&outputs->thread, outputs_main, outputs, err) == 0;
	outputs->begun |= outputs->runs;
	return outputs->runs ? 0 : -1;
}

/* Returns the hosts of a start. */
static struct output_round new_round(struct outputs *outputs, struct host_sessions *sessions)
{
	struct output_round *before = &outputs->round, next = *before;
	bool unrecorded = before->count == 0 && outputs->env.resumes, has_local = false;

	next.hosts = NULL;
	next.count = 0;
	next.complete = false;
	next.is_restart |= outputs->begun;
	next.is_first = outputs->env.every_s > 0;
	next.watch = (struct output_watch){ 0 };
	for (size_t i = 0; i < sessions->count; i++) {
		struct host_session *session = &sessions->entries[i];

		session->is_collected = false;
		if (!session->ssh && has_local) /* they share one directory */
			continue;
		has_local |= !session->ssh;
		output_round_add(&next, xstrdup(name_of(outputs, session)));
		if (unrecorded) /* the run had no `outputs` so far */
			output_round_add(before, xstrdup(name_of(outputs, session)));
	}
	return next;
}

/* Returns the number of files in the newest generation. A run that restarts by itself continues
 * with what it can get. */
static long check_backup(struct outputs *outputs, const struct host_sessions *sessions,
			 struct error *err)
{
	SCOPED(output_files_release) struct output_files files = { 0 };
	struct error why;
	int status;

	backup_seat(outputs->round.backup, sessions);
	status = backup_newest(outputs->round.backup, &files, &why);
	if (status < 0 && !outputs->begun && !outputs->env.allows_older)
		return error_set(err,
				 "%s; resume with one of these hosts, or add --allow-changes to "
				 "continue without it",
				 why.text);
	if (status != 0)
		log_warn("%s; continuing without it", why.text);
	return (long)files.count;
}

/* A program that has only run on this machine leaves its files in place. Its times are recorded, so
 * that a later start on other hosts can find them. */
static size_t begin_again(struct outputs *outputs, struct host_sessions *sessions, int *status,
			  struct error *errors)
{
	struct output_round *before = &outputs->round, next = new_round(outputs, sessions);
	long saved = check_backup(outputs, sessions, &errors[0]);
	bool has_none = next.limit && saved == 0 && !file_exists(outputs->home);
	bool in_place = has_none && next.count == 1 && strcmp(next.hosts[0].name, LOCAL) == 0;
	bool restores = !in_place && !(has_none && before->count == 0);
	size_t failed;

	seat(outputs, before, sessions);
	if (saved >= 0 && restores && before->count && (!before->complete || next.limit))
		output_round_collect(before, OUTPUT_ABANDONED);
	failed = take_failures(before, "copy", status, errors);
	if (!failed) {
		status[0] = saved < 0	 ? -1
			    : next.limit ? output_limit_check(before, &next, &errors[0])
					 : 0;
		failed = sessions->refused = status[0] < 0;
	}
	if (!failed && !in_place)
		seat(outputs, &next, sessions);
	if (!failed && restores) {
		output_restore(&next, before, sessions);
		failed = take_failures(&next, "restore", status, errors);
	}
	seat(outputs, before, NULL);
	output_round_release(failed ? &next : before);
	if (!in_place || !next.local.since_ns)
		next.local.since_ns = file_clock(outputs);
	next.local.until_ns = UINT64_MAX;
	next.is_first &= !in_place;
	if (!failed)
		outputs->round = next;
	output_round_save(&outputs->round);
	outputs->in_place = in_place && !failed;
	if (failed || in_place)
		return failed;
	if (backup_start(next.backup, sessions, &errors[0]) < 0 ||
	    start_thread(outputs, &errors[0]) < 0)
		status[0] = -1;
	return status[0] < 0;
}

/* With other hosts, or --allow-changes, the user has given up on a completed program's files. */
size_t outputs_begin(struct outputs *outputs, struct host_sessions *sessions, int *status,
		     struct error *errors)
{
	struct output_round *round = &outputs->round;

	seat(outputs, round, sessions);
	for (size_t i = 0; i < round->count; i++)
		round->only_collects &= round->hosts[i].session && !outputs->env.allows_older;
	if (!round->only_collects)
		return begin_again(outputs, sessions, status, errors);
	log_info("the program has completed; collecting its outputs without starting it again");
	backup_seat(round->backup, sessions);
	outputs->env.every_s = 0;
	round->is_first = false;
	status[0] = start_thread(outputs, &errors[0]);
	return status[0] < 0;
}

bool outputs_only_collect(const struct outputs *outputs)
{
	return outputs && outputs->round.only_collects;
}

void outputs_poll(struct outputs *outputs, uint64_t step)
{
	outputs->step = step;
	backup_poll(outputs->round.backup, step);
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

static void await_thread(struct outputs *outputs, const char *cause, struct control_server *server)
{
	const struct control_handlers handlers = { report_status, stop_by_server, outputs };
	double began = clock_now(), announced = began + SLOW_S;

	control_handlers(server, &handlers);
	for (; !outputs->ended; clock_sleep(LOOK_S)) {
		control_server_poll(server);
		if (stop_take() == SIGINT)
			outputs->cancelled = 1;
		if (outputs->disk_full && outputs->env.alerts)
			alert_pause(outputs->env.alerts, ALERT_WAIT, clock_now() - began,
				    "the disk is full");
		if (clock_now() < announced)
			continue;
		log_info("%s%ssaving the outputs; press Ctrl-C to leave them as they are", cause,
			 cause[0] ? "; " : "");
		announced = INFINITY;
	}
	pthread_join(outputs->thread, NULL);
}

/* Hosts may share a directory, or hold the last copy of a file that another host wrote. */
static bool is_collected(const struct output_round *round)
{
	for (size_t i = 0; i < round->count; i++)
		if (round->hosts[i].failed || output_host_has(&round->hosts[i], OUTPUT_LEFT))
			return false;
	return round->limit != 0;
}

void outputs_end(struct outputs *outputs, enum output_moment moment, const char *cause,
		 struct control_server *server)
{
	SCOPED_FREE char *received = path_join(outputs->env.directory, OUTPUT_RECEIVED_LIST);
	bool collected;

	if (outputs->in_place) {
		outputs->in_place = false;
		outputs->round.local.until_ns = file_clock(outputs);
		output_round_save(&outputs->round);
	}
	if (!outputs->runs)
		return;
	outputs->moment = moment;
	await_thread(outputs, cause, server);
	outputs->runs = false;
	outputs->is_pending = true;
	outputs->missed.text[0] = '\0';
	collected = is_collected(&outputs->round);
	for (size_t i = 0; i < outputs->round.count; i++) {
		struct output_host *host = &outputs->round.hosts[i];

		host->is_frozen = collected && !host->session->is_dropped &&
				  !output_host_has(host, OUTPUT_TWIN);
		if (!host->failed && !host->session->ssh)
			unlink(received);
		if (!host->session->ssh)
			output_remove(host->root, OUTPUT_OFFERED_LIST);
		if (!host->failed && !host->session->is_dropped && !host->is_intact &&
		    host->known.count)
			log_warn("%s: '%s' was removed during the run; the earlier copies of its "
				 "files are kept",
				 host->name, host->root);
		if (!host->failed)
			continue;
		log_warn("%s: cannot copy the latest outputs: %s", host->name, host->error.text);
		error_set(&outputs->missed,
			  "not all outputs were copied; they remain in '%s' on %s", host->root,
			  host->name);
	}
	output_limit_report(&outputs->round);
	seat(outputs, &outputs->round, NULL);
}

bool outputs_stay(const struct outputs *outputs)
{
	SCOPED(output_files_release) struct output_files files = { 0 };

	if (outputs && outputs->is_pending && outputs->moment != OUTPUT_FINISHED)
		backup_newest(outputs->round.backup, &files, IGNORE_ERROR);
	return output_files_bytes(&files, 0) >= KEPT_BYTES;
}

void outputs_finish(struct outputs *outputs, const struct host_sessions *sessions,
		    struct control_server *server)
{
	struct output_round *round = &outputs->round;
	bool keeps = outputs_stay(outputs);
	struct error err;

	if (!outputs->is_pending)
		return;
	outputs->is_pending = false;
	if (backup_finish(round->backup, keeps ? BACKUP_KEEP : BACKUP_REMOVE,
			  outputs->cancelled ? 0 : INFINITY, server, &err) < 0) {
		log_warn("cannot copy the latest outputs: %s", err.text);
		error_set(&outputs->missed, "not all outputs were copied; they remain on the "
					    "hosts, and `dstrain resume` collects them");
		keeps = true;
	}
	outputs->is_home = !keeps;
	round->only_collects &= outputs->missed.text[0] != '\0';
	output_round_save(round);
	for (size_t i = 0; i < round->count && !keeps; i++)
		for (size_t k = 0; k < sessions->count; k++)
			if (sessions->entries[k].ssh &&
			    strcmp(sessions->entries[k].host->name, round->hosts[i].name) == 0)
				sessions->entries[k].is_collected = round->hosts[i].is_frozen;
}

void outputs_add_collected(const struct outputs *outputs, struct json *to)
{
	for (size_t i = 0; i < outputs->round.count && outputs->is_home; i++)
		json_add_bool(to, outputs->round.hosts[i].name, outputs->round.hosts[i].is_frozen);
}

int outputs_report(const struct outputs *outputs, bool has_summary, struct error *err)
{
	const struct opt_texts *patterns = outputs->env.patterns;
	const char *home = outputs->home;
	SCOPED(output_files_release) struct output_files copies = { 0 };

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
	if (copies.count && (!has_summary || outputs->missed.text[0]))
		log_info("outputs: %zu file%s (%s) in '%s'", copies.count,
			 copies.count == 1 ? "" : "s",
			 units_show_bytes((double)output_files_bytes(&copies, 0)).text, home);
	*err = outputs->missed;
	return err->text[0] ? -1 : 0;
}

void outputs_add_result(const struct outputs *outputs, struct json *result)
{
	SCOPED(output_files_release) struct output_files copies = { 0 };
	struct json *json, *models;

	output_files_list(&copies, outputs->home, outputs->env.patterns, IGNORE_ERROR);
	if (copies.count == 0)
		return;
	output_files_sort_newest(&copies);
	json = json_add_object(result, "outputs");
	json_add_count(json, "files", copies.count);
	models = json_add_array(json, "models");
	for (size_t i = 0; i < copies.count && json_size(models) < SHOWN_MODELS; i++)
		if (output_has_weights(outputs->home, &copies.entries[i]))
			json_add_text(models, NULL, copies.entries[i].name);
}

const struct backup *outputs_backup(const struct outputs *outputs)
{
	return outputs->round.backup;
}

void outputs_free(struct outputs *outputs)
{
	if (!outputs)
		return;
	backup_free(outputs->round.backup);
	output_round_release(&outputs->round);
	free(outputs->home);
	free(outputs);
}

/* Keeps the newest work of a run safe. */
#include "lib/provision/backup/backup.h"

#include <math.h>
#include <signal.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/backup/backup_home.h"
#include "lib/provision/backup/backup_near.h"
#include "lib/provision/backup/backup_survey.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/notify.h"
#include "lib/rundir/rundir.h"
#include "lib/ssh/ssh.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"
#include "lib/system/stop.h"
#include "lib/system/thread.h"

#define LOOK_S	 0.02
#define RETRY_S	 2.0
#define SLOW_S	 2.0  /* duration of the last copy after which it is announced */
#define OUTAGE_S 60.0 /* that the last copy outlasts */
#define GRACE_S	 30.0 /* without --grace */
#define COST	 0.2  /* share of the steps that copies may cost */

enum { RETRIES = 3 };

struct backup *backup_new(const struct backup_env *env)
{
	struct backup *backup = xcalloc(1, sizeof(*backup));

	backup->env = *env;
	backup->env.grace_s = env->grace_s > 0 ? env->grace_s : GRACE_S;
	backup->garbage = json_object_new();
	pthread_mutex_init(&backup->surveying, NULL);
	pthread_mutex_init(&backup->lock, NULL);
	catalog_open(&backup->catalog, &backup->env);
	return backup;
}

const char *backup_local_store(const struct backup *backup)
{
	return backup->catalog.store;
}

void backup_refresh(struct backup *backup)
{
	pthread_mutex_lock(&backup->lock);
	backup->surveyed = 0;
	pthread_mutex_unlock(&backup->lock);
	backup_survey(backup);
}

/* Returns the pause after a copy, relative to its duration. A program without steps gets half of
 * the time. */
static double pause_factor(const struct backup *backup)
{
	const struct backup_pace *alone = &backup->paces[0], *shared = &backup->paces[1];

	if (alone->steps == 0 || shared->seconds == 0)
		return 1;
	return fmax((1 - shared->steps / shared->seconds / (alone->steps / alone->seconds)) / COST -
			    1,
		    0);
}

static size_t count_copies(const struct backup_copier *copier, const struct output_files *files)
{
	const struct backup *backup = copier->backup;
	size_t count = 0;

	for (size_t i = 0; i < files->count; i++)
		count += copier == &backup->near
				 ? backup_holders(backup, &files->entries[i], NULL)
				 : catalog_is_home(&backup->catalog, &files->entries[i]);
	return count;
}

static void check_progress(struct backup_copier *copier, bool has_stalled)
{
	const struct backup *backup = copier->backup;

	copier->stalls = has_stalled ? copier->stalls + 1 : 0;
	if (copier->stalls <= RETRIES)
		return;
	copier->abandoned = copier->number;
	copier->failures = copier->stalls;
	error_set(&copier->problem,
		  "files keep changing or vanishing after they are copied to %s; check for other "
		  "programs that modify them, and for names that differ only in case",
		  copier == &backup->near ? "a second host" : "the run directory");
}

/* A generation that has failed is tried again, so that its partial files are of use. */
static void copy_once(struct backup *backup, struct backup_copier *copier)
{
	const struct generation *it = backup_whole(backup, copier->number);
	SCOPED(output_files_release) struct output_files files = { 0 };
	double began = clock_now();
	struct error err = { 0 };
	size_t copies = 0;
	int status = 0;

	while (it && !(it->is_surveyed && it->is_whole)) /* generations may outpace the surveys */
		it = it == backup->catalog.entries ? NULL : it - 1;
	if (it && it->number == copier->abandoned)
		return;
	if (it) {
		files = backup_available(backup, it);
		copies = count_copies(copier, &files);
		copier->number = it->number;
		copier->is_moving = true;
		status = (copier == &backup->near ? backup_copy_near
						  : backup_copy_home)(backup, &files, &err);
		copier->is_moving = false;
	}
	if (backup->stop)
		return;
	if (status < 0 && copier->failures == 0)
		log_debug("%s", err.text);
	copier->problem = status < 0 ? err : (struct error){ 0 };
	copier->failures = status < 0 ? copier->failures + 1 : 0;
	copier->due = clock_now() + (status < 0 ? RETRY_S * fmin(copier->failures - 1, 5)
						: pause_factor(backup) * (clock_now() - began));
	if (status >= 0 && copier == &backup->far && !backup->finishes)
		backup->brings_all = false;
	if (status == 0 && it == backup_whole(backup, 0))
		copier->done = backup->surveys;
	if (status != 0) { /* the survey must find the generation before it can be retired */
		pthread_mutex_unlock(&backup->lock);
		backup_refresh(backup);
		pthread_mutex_lock(&backup->lock);
	}
	if (status >= 0)
		check_progress(copier, status > 0 && count_copies(copier, &files) <= copies);
	if (status >= 0 || err.kind == ERROR_WRITE || copier->failures > RETRIES)
		copier->number = 0;
}

/* `surveys` is odd during a survey. */
static bool is_current(const struct backup *backup)
{
	return backup->surveyed != 0 && backup->surveys % 2 == 0;
}

/* Thread function. */
static void *copier_main(void *arg)
{
	struct backup_copier *copier = arg;
	struct backup *backup = copier->backup;

	for (; !backup->stop; clock_sleep(LOOK_S)) {
		pthread_mutex_lock(&backup->lock);
		if ((is_current(backup) || !backup->finishes) && copier->done != backup->surveys &&
		    (clock_now() >= copier->due || (backup->finishes && !copier->failures)))
			copy_once(backup, copier);
		pthread_mutex_unlock(&backup->lock);
	}
	return NULL;
}

/* Thread function. Skipped generations are removed even during long copies. */
static void *surveyor_main(void *arg)
{
	for (struct backup *backup = arg; !backup->stop; clock_sleep(LOOK_S))
		backup_survey(backup);
	return NULL;
}

static int start_copiers(struct backup *backup, struct error *err)
{
	backup->near = (struct backup_copier){ .backup = backup };
	backup->far = (struct backup_copier){ .backup = backup, .number = backup->far.number };
	backup->far.runs = thread_start(&backup->far.thread, copier_main, &backup->far, err) == 0;
	backup->near.runs =
		backup->tree.count == backup->count &&
		thread_start(&backup->near.thread, copier_main, &backup->near, err) == 0;
	backup->has_surveyor = thread_start(&backup->surveyor, surveyor_main, backup, err) == 0;
	return backup->far.runs && backup->has_surveyor ? 0 : -1;
}

static void stop_copiers(struct backup *backup)
{
	backup->stop = 1;
	if (backup->near.runs)
		pthread_join(backup->near.thread, NULL);
	if (backup->far.runs)
		pthread_join(backup->far.thread, NULL);
	if (backup->has_surveyor)
		pthread_join(backup->surveyor, NULL);
	backup->near.runs = backup->far.runs = backup->has_surveyor = false;
	backup->stop = 0;
}

static void release_host(struct backup_host *host)
{
	host_session_release(&host->session);
	output_files_release(&host->objects);
	free(host->root);
}

static struct backup_host new_host(const struct backup_env *env, const struct host_session *session)
{
	struct backup_host host = { .session = { .host = session->host,
						 .ssh = ssh_hold(session->ssh),
						 .cache_dir = backup_store_path(session->cache_dir,
										env->id, env->kind),
						 .binary = xstrdup(session->binary),
						 .outlasts_stop = true },
				    .root = workdir_path(session->cache_dir, env->id) };

	memcpy(host.session.network, session->network, sizeof(session->network));
	return host;
}

void backup_seat(struct backup *backup, const struct host_sessions *sessions)
{
	struct backup_host *hosts = NULL;
	size_t count = 0;

	stop_copiers(backup);
	for (size_t i = 0; i < sessions->count; i++)
		if (sessions->entries[i].ssh)
			ARRAY_APPEND(hosts, count, new_host(&backup->env, &sessions->entries[i]));
	for (struct backup_host *old = backup->hosts; old < backup->hosts + backup->count; old++) {
		size_t k = 0;

		while (k < count &&
		       strcmp(hosts[k].session.host->name, old->session.host->name) != 0)
			k++;
		if (k < count)
			release_host(old);
		else
			ARRAY_APPEND(hosts, count, *old);
	}
	free(backup->hosts);
	backup->hosts = hosts;
	backup->count = count;
	upload_tree_release(&backup->tree);
	backup_refresh(backup);
}

static char *join_places(const struct generation *generation)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < generation->places.count; i++)
		buf_addf(&text, "%s%s", i ? ", " : "", generation->places.values[i]);
	return buf_take(&text);
}

int backup_newest(struct backup *backup, struct output_files *out, struct error *err)
{
	const struct generation *whole;
	int status = 0;

	if (!backup->far.runs)
		backup_survey(backup);
	pthread_mutex_lock(&backup->lock);
	whole = backup_whole(backup, 0);
	*out = whole ? backup_available(backup, whole) : (struct output_files){ 0 };
	for (size_t i = 0; i < backup->catalog.count; i++) {
		const struct generation *it = &backup->catalog.entries[i];
		SCOPED_FREE char *places = join_places(it);

		if (!it->name[0] || (whole && it->time <= whole->time))
			continue;
		if (it->places.count > 1)
			status = error_set(err,
					   "cannot get the last safe copy, '%s', which was on %s",
					   it->name, places);
		else if (status >= 0)
			status = -error_set(err, "no copy of '%s' can be reached", it->name);
	}
	pthread_mutex_unlock(&backup->lock);
	return status;
}

bool backup_needs_others(const struct backup *backup, const struct host_sessions *sessions)
{
	const struct generation *newest = backup_whole(backup, 0);

	for (size_t i = 0; newest && i < newest->files.count; i++) {
		const struct output_file *file = &newest->files.entries[i];
		const struct backup_host *host = backup->hosts;
		bool stays =
			(file->flags & BACKUP_OPTIONAL) || json_get(backup->here, file->digest);

		for (size_t k = 0; k < sessions->count && !stays; k++)
			stays = sessions->entries[k].ssh && backup_host_has(host++, file);
		if (!stays)
			return true;
	}
	return false;
}

static void close_store(struct backup *backup, struct backup_host *host, enum output_message verb)
{
	struct output_client client = backup_client(backup, host);

	if (clock_now() > host->down_until)
		output_client_call(&client, verb, NULL, NULL, IGNORE_ERROR);
	output_client_close(&client);
	if (verb == OUTPUT_REMOVE)
		output_files_release(&host->objects);
}

/* Objects that an earlier start has left unrecorded become garbage. */
int backup_start(struct backup *backup, const struct host_sessions *sessions, struct error *err)
{
	SCOPED_FREE struct host_session *remote = xcalloc(sessions->count, sizeof(*remote));
	struct catalog *catalog = &backup->catalog;
	size_t count = 0;

	stop_copiers(backup);
	for (size_t i = 0; i < sessions->count; i++)
		if (sessions->entries[i].ssh)
			remote[count++].host = sessions->entries[i].host;
	while (backup->count > count) {
		close_store(backup, &backup->hosts[--backup->count], OUTPUT_KEEP);
		release_host(&backup->hosts[backup->count]);
	}
	while (catalog->count && !catalog->entries[catalog->count - 1].is_whole)
		catalog_remove(catalog, catalog->count - 1);
	for (size_t i = 0; i < backup->count; i++)
		for (size_t k = 0; k < backup->hosts[i].objects.count; k++) {
			SCOPED_FREE char *digest =
				xasprintf("%.64s", backup->hosts[i].objects.entries[k].name);

			json_add_bool(backup->garbage, digest, true);
		}
	upload_tree_release(&backup->tree);
	upload_tree_init(&backup->tree, remote, count,
			 backup->env.files ? backup->env.files->links : NULL);
	backup->trains = backup->finishes = false;
	backup->brings_all = backup->env.coordinator && catalog->count; /* see backup_list_held */
	backup->polled = 0;
	backup_refresh(backup); /* a repeated step may write the same objects again */
	return start_copiers(backup, err);
}

bool backup_is_busy(struct backup *backup)
{
	const struct generation *it;
	bool is_busy;

	pthread_mutex_lock(&backup->lock);
	it = backup_whole(backup, 0);
	is_busy = it && !it->is_home && backup->near.is_moving && !backup->near.failures;
	pthread_mutex_unlock(&backup->lock);
	return is_busy;
}

void backup_freeze(struct backup *backup, double time)
{
	for (bool waits = true; waits; clock_sleep(waits ? LOOK_S : 0)) {
		pthread_mutex_lock(&backup->lock);
		backup->freezes = time;
		waits = backup->sweeps;
		pthread_mutex_unlock(&backup->lock);
	}
}

void backup_add(struct backup *backup, const struct output_files *files, const char *name)
{
	const struct generation *before;
	double time;

	pthread_mutex_lock(&backup->lock);
	before = backup_whole(backup, 0);
	time = backup->freezes > 0 ? backup->freezes : clock_wall();
	if (!name && before && before->name[0])
		catalog_add(&backup->catalog, files, before->name, before->time);
	else
		catalog_add(&backup->catalog, files, name ? name : "", time);
	catalog_save(&backup->catalog, &backup->unrecorded);
	if (backup->unsafe_since == 0)
		backup->unsafe_since = time;
	backup->freezes = backup->surveyed = 0;
	pthread_mutex_unlock(&backup->lock);
}

void backup_discard(struct backup *backup, const struct output_files *files)
{
	pthread_mutex_lock(&backup->lock);
	backup_condemn(backup, files);
	backup->freezes = 0;
	if (json_size(backup->garbage))
		backup->surveyed = 0;
	pthread_mutex_unlock(&backup->lock);
}

void backup_delay(struct backup *backup, const char *why)
{
	pthread_mutex_lock(&backup->lock);
	if (!why && backup->delay.text[0])
		backup->surveyed = 0;
	error_set(&backup->delay, "%s", why ? why : "");
	if (why && backup->unsafe_since == 0)
		backup->unsafe_since = clock_wall();
	pthread_mutex_unlock(&backup->lock);
}

void backup_poll(struct backup *backup, uint64_t step)
{
	struct backup_pace *pace = &backup->paces[backup->near.is_moving || backup->far.is_moving];
	double age_s;
	struct error warning;

	if (pthread_mutex_trylock(&backup->lock) != 0) /* the disk may be slow */
		return;
	if (backup->trains && step >= backup->step) {
		pace->steps += (double)(step - backup->step);
		pace->seconds += clock_now() - backup->polled;
	}
	if (backup->polled > 0 && step > backup->step)
		backup->trains = true;
	backup->step = step;
	backup->polled = clock_now();
	age_s = backup->unsafe_since > 0 ? clock_wall() - backup->unsafe_since : 0;
	if (age_s > fmax(alert_patience(backup->env.alerts), 2 * backup->warned_s)) {
		backup->warned_s = age_s;
		backup_explain(backup, &warning);
		backup_publish(backup);
		log_warn("%s", warning.text);
		if (backup->env.alerts)
			alert_raise(backup->env.alerts, ALERT_BACKUP, warning.text);
	}
	pthread_mutex_unlock(&backup->lock);
}

/* The wait of backup_finish. */
struct finish {
	struct backup *backup;
	enum backup_end end;
	double began, deadline;
	size_t available; /* most files of the newest generation that could be reached */
	double reached;	  /* last time at which they could */
	bool is_announced, is_full;
};

static void report_status(void *arg, struct json *out)
{
	const struct finish *finish = arg;
	struct json *saving;

	json_add_text(out, "state", "stopping");
	if (!finish)
		return;
	saving = json_add_object(out, "saving");
	json_add_count(saving, "bytes", finish->backup->received);
	json_add_count(saving, "total", finish->backup->expected);
}

static void stop_by_server(void *arg, double grace_s, bool now)
{
	struct finish *finish = arg;

	stop_note(SIGTERM);
	if (finish)
		finish->deadline = fmin(finish->deadline, now ? 0 : clock_now() + grace_s);
}

/* The files stay on the hosts, so a run that is being stopped does not wait for disk space. */
static int await_space(struct finish *finish, const struct error *problem)
{
	struct alerts *alerts = finish->backup->env.alerts;

	if (stop_signal() || clock_now() > finish->began + RUNDIR_WAIT_S)
		return -1;
	if (!finish->is_full)
		log_warn("%s; free some disk space; trying again for up to %.0f hours",
			 problem->text, RUNDIR_WAIT_S / 3600);
	finish->is_full = true;
	if (alerts)
		alert_pause(alerts, ALERT_WAIT, clock_now() - finish->began, "the disk is full");
	return 0;
}

/* Returns 1 at the end of the wait, and 0 to continue. A host that was lost before it is not
 * waited for. */
static int check_finish(struct finish *finish, struct error *err)
{
	struct backup *backup = finish->backup;
	const struct generation *newest = &backup->catalog.entries[backup->catalog.count - 1];
	size_t available = 0;

	if (clock_now() > finish->deadline)
		return error_set(err, "the copy was interrupted");
	if (!is_current(backup))
		return 0;
	for (size_t i = 0; i < newest->files.count; i++)
		available += backup_can_get(backup, &newest->files.entries[i]);
	if (available >= finish->available) {
		finish->available = available;
		finish->reached = clock_now();
	}
	*err = backup->far.problem;
	if (err->kind == ERROR_WRITE)
		return await_space(finish, err);
	if (backup->far.done != backup->surveys)
		return backup->far.failures > RETRIES ? -1 : 0;
	if (newest->is_whole && available == finish->available)
		return 1;
	if (available == finish->available || clock_now() > finish->reached + OUTAGE_S)
		return error_set(err, "a host is unreachable, or has lost its files");
	if (clock_now() > backup->surveyed + RETRY_S)
		backup->surveyed = 0;
	return 0;
}

static void show_progress(struct finish *finish)
{
	double received = (double)finish->backup->received,
	       expected = (double)finish->backup->expected;

	if (clock_now() < finish->began + SLOW_S || received >= expected)
		return;
	if (!finish->is_announced)
		log_info("copying the results to this machine; press Ctrl-C to leave them on the "
			 "hosts");
	finish->is_announced = true;
	log_status(received / expected,
		   units_format("%s of %s copied", units_show_bytes(received).text,
				units_show_bytes(expected).text)
			   .text);
}

static void finish_store(void *arg, size_t i)
{
	const struct finish *finish = arg;

	close_store(finish->backup, &finish->backup->hosts[i],
		    finish->end == BACKUP_KEEP ? OUTPUT_KEEP : OUTPUT_REMOVE);
}

int backup_finish(struct backup *backup, enum backup_end end, double deadline,
		  struct control_server *server, struct error *err)
{
	struct finish finish = { backup, end, clock_now(), .deadline = deadline };
	int status;

	stop_copiers(backup);
	if (!backup->catalog.count)
		return 0;
	backup->finishes = true;
	backup->surveyed = 0;
	backup->brings_all = true;
	backup->far.number = 0;
	backup->delay.text[0] = '\0';
	control_handlers(server,
			 &(struct control_handlers){ report_status, stop_by_server, &finish });
	for (status = start_copiers(backup, err); status == 0; clock_sleep(LOOK_S)) {
		int signal = stop_take();

		control_server_poll(server);
		if (signal)
			stop_by_server(&finish, backup->env.grace_s, signal == SIGINT);
		show_progress(&finish);
		pthread_mutex_lock(&backup->lock);
		status = check_finish(&finish, err);
		pthread_mutex_unlock(&backup->lock);
	}
	stop_copiers(backup);
	control_handlers(server, &(struct control_handlers){ report_status, stop_by_server, NULL });
	log_status(1, "");
	if (status > 0) {
		fanout_each(backup->count, backup->env.width, finish_store, &finish);
		owned_remove(backup->catalog.store, BACKUP_STORE_KIND, NULL, IGNORE_ERROR);
		backup_assess(backup, UINT64_MAX);
		catalog_save(&backup->catalog, IGNORE_ERROR);
		backup_publish(backup);
	}
	return status < 0 ? -1 : 0;
}

void backup_list_held(const struct backup *backup, struct output_files *out)
{
	for (size_t i = 0; i < backup->catalog.home.count; i++) {
		const struct output_file *file = &backup->catalog.home.entries[i];
		SCOPED_FREE char *name = path_join(backup->env.home, file->name);

		if (backup_holders(backup, file, NULL))
			output_files_add(out, &(struct output_file){ name, .flags = OUTPUT_GONE });
	}
}

void backup_free(struct backup *backup)
{
	if (!backup)
		return;
	stop_copiers(backup);
	for (size_t i = 0; i < backup->count; i++)
		release_host(&backup->hosts[i]);
	upload_tree_release(&backup->tree);
	catalog_release(&backup->catalog);
	json_free(backup->garbage);
	json_free(backup->here);
	pthread_mutex_destroy(&backup->surveying);
	pthread_mutex_destroy(&backup->lock);
	free(backup->hosts);
	free(backup);
}

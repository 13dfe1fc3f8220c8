/* The runs of this user on this machine. */
#define _DEFAULT_SOURCE /* realpath */
#include "lib/rundir/runs.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/suggest.h"
#include "lib/config/recipe.h"
#include "lib/rundir/control_client.h"
#include "lib/rundir/result.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

enum { NAME_BYTES = 24 };

#define ANSWER_S      1.0
#define LOOK_S	      0.05
#define LISTEN_S      10.0 /* time limit for an orchestrator to listen */
#define LISTEN_LOOK_S 0.2

/* Returns NULL with err if neither variable names a directory. */
static char *registry_dir(struct error *err)
{
	char *dir = cache_state_path("runs");

	if (!dir)
		error_set(err,
			  "cannot locate the list of runs; set XDG_STATE_HOME or HOME, or give the "
			  "path of the run directory");
	return dir;
}

/* Path of the entry of a run directory, named by its digest. */
static char *entry_path(const char *registry, const char *dir)
{
	char digest[DIGEST_HEX];

	digest_bytes(digest, dir, strlen(dir));
	return xasprintf("%s/%.*s.json", registry, NAME_BYTES, digest);
}

int runs_enter(const char *dir, const struct json *result, struct error *err)
{
	SCOPED_FREE char *registry = registry_dir(err), *real = realpath(dir, NULL);
	SCOPED_FREE char *path = NULL;
	SCOPED_JSON struct json *json = json_object_new();
	SCOPED_BUF struct buf text = { 0 };
	struct utsname here;

	if (!registry || !real || dir_make(registry, err) < 0)
		return -1;
	uname(&here);
	path = entry_path(registry, real);
	json_add_text(json, "run_dir", real);
	json_add_text(json, "machine", here.nodename);
	json_add_count(json, "pid", (uint64_t)getpid());
	json_add_real(json, "started", clock_wall());
	if (result) {
		json_copy_member(json, result, "state");
		json_copy_member(json, result, "error");
	}
	json_print(json, 2, &text);
	return file_write_unsynced(path, text.data, text.length, err);
}

/* Facts from the registry, for a run directory without a result. */
static struct json *entry_of(const char *dir)
{
	SCOPED_FREE char *registry = registry_dir(IGNORE_ERROR);
	SCOPED_FREE char *path = registry ? entry_path(registry, dir) : NULL;
	struct json *json = path ? file_read_json(path, SIZE_MAX) : NULL;

	return json ? json : json_object_new();
}

/* Status from the orchestrator, or only the state if it does not answer. */
static struct json *ask_status(const char *dir, const struct lock_holder *holder)
{
	struct json *answer;
	bool open = control_client_ask(dir, control_client_request("status"), ANSWER_S, &answer);

	if (answer)
		return answer;
	answer = entry_of(dir);
	if (!open && holder->foreign) { /* Unix sockets and pids do not cross machines */
		json_remove(answer, "pid");
		json_add_text(answer, "state", "remote");
		json_add_text(answer, "machine", holder->host);
		return answer;
	}
	/* A socket refuses connections once too many are waiting. */
	open |= json_get_real(answer, "pid", -1) == holder->pid &&
		run_file_exists(dir, RUNDIR_SOCKET);
	json_add_text(answer, "state", open ? "silent" : "starting");
	if (open)
		json_add_text(answer, "stale", "the orchestrator is not responding");
	return answer;
}

int run_request(const struct run *run, const struct json *question, struct control_client *client,
		struct error *err)
{
	double deadline = clock_now() + LISTEN_S;
	struct lock_holder holder;

	while (control_client_open(client, run->dir, question, err) < 0) {
		if (stop_signal() || !rundir_holder(run->dir, &holder) || clock_now() >= deadline)
			return -1;
		if (holder.foreign)
			return error_set(err,
					 "the run is active on host '%s'; run this command there",
					 holder.host);
		clock_sleep(LISTEN_LOOK_S);
	}
	return 0;
}

/* Modification time of a file in a run directory; 0 if there is none. */
static double file_time(const char *dir, const char *name)
{
	SCOPED_FREE char *path = path_join(dir, name);
	struct stat about = { 0 };

	stat(path, &about);
	return (double)about.st_mtim.tv_sec + (double)about.st_mtim.tv_nsec * 1e-9;
}

/* A killed orchestrator died within one interval after the last renewal of its lock. */
static bool has_orphans(const char *dir)
{
	SCOPED_JSON struct json *record = run_file_json(dir, RUNDIR_ORPHANS);
	double wait_s = json_get_real(record, "orphans_s", 0);

	return wait_s > 0 &&
	       clock_wall() < file_time(dir, RUNDIR_LOCK LOCK_RECORD) + LOCK_RENEW_S + wait_s;
}

void run_refresh(struct run *run)
{
	struct lock_holder holder;

	json_free(run->facts);
	run->live = rundir_holder(run->dir, &holder);
	/* Older results have every evaluation, so their length has no limit. */
	run->facts =
		run->live ? ask_status(run->dir, &holder) : run_file_json(run->dir, RUNDIR_RESULT);
	if (!run->facts) {
		run->facts = entry_of(run->dir);
		if (rundir_is_unattended(run->dir)) {
			json_add_text(run->facts, "state", "unattended");
			json_add_text(run->facts, "stale", "its results have not been collected");
		} else if (!json_get_text(run->facts, "state")) {
			json_add_text(run->facts, "state", "killed");
			json_add_bool(run->facts, "orphaned", has_orphans(run->dir));
		}
	}
	result_upgrade(run->facts, run->dir);
	json_add_text(run->facts, "name", run->name);
	json_add_text(run->facts, "run_dir", run->dir);
}

const char *run_state(const struct run *run)
{
	return json_get_text_or(run->facts, "state", "unknown");
}

bool run_is(const struct run *run, const char *state)
{
	return strcmp(run_state(run), state) == 0;
}

const char *run_remote_host(const struct run *run)
{
	return run_is(run, "remote") ? json_get_text(run->facts, "machine") : NULL;
}

bool run_is_orphaned(const struct run *run)
{
	return json_get_bool(run->facts, "orphaned", false);
}

char *run_remedy(const struct run *run)
{
	struct error why;

	if (run_is_orphaned(run))
		return xasprintf(
			"its workers are still waiting; reconnect to them with: dstrain attach %s",
			shell_path(run->dir).text);
	if (rundir_check_resumable(run->dir, &why) < 0)
		return xstrdup(why.text);
	return xasprintf("continue with: dstrain resume %s", shell_path(run->dir).text);
}

bool run_await_end(struct run *run, double seconds)
{
	double deadline = clock_now() + seconds;

	while (rundir_in_use(run->dir) && clock_now() < deadline)
		clock_sleep(LOOK_S);
	run_refresh(run);
	return !run->live;
}

/* Returns false if `dir` is not a run directory. */
static bool look_at(struct run *run, const char *dir)
{
	SCOPED_FREE char *real = realpath(dir, NULL);

	*run = (struct run){ 0 };
	if (!real || !run_file_exists(real, RUNDIR_RECIPE))
		return false;
	run->dir = xstrdup(real);
	run->name = xstrdup(path_base(real));
	run_refresh(run);
	return true;
}

static int compare_runs(const void *a, const void *b)
{
	double x = json_get_real(((const struct run *)a)->facts, "started", 0);
	double y = json_get_real(((const struct run *)b)->facts, "started", 0);

	return x < y ? -1 : x > y;
}

/* Adds the run of one entry; false if its directory is gone. */
static bool list_entry(const struct json *entry, const char *host, struct run **runs, size_t *count)
{
	const char *dir = json_get_text(entry, "run_dir");
	const char *machine = json_get_text(entry, "machine");
	bool elsewhere = machine && strcmp(machine, host) != 0; /* with a shared home directory */
	struct lock_holder holder;
	struct run run;

	if (elsewhere && !(dir && rundir_holder(dir, &holder) && holder.foreign))
		return true;
	if (!dir || !look_at(&run, dir))
		return elsewhere;
	ARRAY_APPEND(*runs, *count, run);
	return true;
}

int runs_list(struct run **out, size_t *count, struct error *err)
{
	SCOPED_FREE char *registry = registry_dir(err);
	struct utsname here;
	struct dirent *file;
	SCOPED_DIR DIR *dir = NULL;

	*out = NULL;
	*count = 0;
	if (!registry)
		return -1;
	dir = opendir(registry);
	if (!dir && errno != ENOENT)
		return error_set(err, "cannot read '%s': %s", registry, strerror(errno));
	uname(&here);
	while (dir && (file = readdir(dir))) {
		size_t digits = strspn(file->d_name, "0123456789abcdef");
		SCOPED_FREE char *path = path_join(registry, file->d_name);
		SCOPED_JSON struct json *entry = NULL;

		if (digits != NAME_BYTES || strcmp(file->d_name + digits, ".json") != 0)
			continue;
		entry = file_read_json(path, SIZE_MAX);
		if (!entry || !list_entry(entry, here.nodename, out, count))
			unlink(path);
	}
	if (*count)
		qsort(*out, *count, sizeof(**out), compare_runs);
	return 0;
}

void runs_free(struct run *runs, size_t count)
{
	for (size_t i = 0; i < count; i++)
		run_release(&runs[i]);
	free(runs);
}

/* Returns the number of `entry` if it is NAME-NUMBER, as rundir_create names later runs; else 0. */
static unsigned sequence_number(const char *entry, const char *name)
{
	size_t length = strlen(name);
	unsigned number = 0;
	int end = 0;

	if (strncmp(entry, name, length) != 0 ||
	    sscanf(entry + length, "-%9u%n", &number, &end) != 1)
		return 0;
	return entry[length + (size_t)end] ? 0 : number;
}

/* Finds the newest of the runs NAME-2, NAME-3, ... in `parent` that were created after `since`.
 * The recipe's name is checked, because "gpt-2" need not be a second run of "gpt". */
static unsigned find_newer(const char *parent, const char *name, double since)
{
	SCOPED_DIR DIR *dir = opendir(parent);
	const struct dirent *entry;
	unsigned newest = 0;

	while (dir && (entry = readdir(dir))) {
		unsigned number = sequence_number(entry->d_name, name);
		SCOPED_FREE char *path = path_join(parent, entry->d_name);
		SCOPED(settings_release) struct settings recipe = { 0 };
		double created = number ? file_time(path, RUNDIR_LOCK) : 0;

		if (number && (created > since || (created == since && number > newest)) &&
		    run_file_recipe(&recipe, path) && recipe_is(&recipe, "name", name)) {
			newest = number;
			since = created;
		}
	}
	return newest;
}

/* `dir` is the directory that the run name `word` has resolved to. */
static void warn_if_older(const char *dir, const char *word)
{
	SCOPED_FREE char *parent = path_parent(dir);
	unsigned newer = find_newer(parent, word, file_time(dir, RUNDIR_LOCK));

	if (newer)
		log_warn("'%s' refers to '%s', but the newest run of that name is '%s/%s-%u'", word,
			 dir, parent, word, newer);
}

static int find_registered(struct run *out, const char *word, struct error *err)
{
	SCOPED_BUF struct buf places = { 0 };
	struct run *runs;
	size_t count, found = 0, last = 0;
	SCOPED_FREE const char **names = NULL;
	const char *near;
	bool local = false; /* such a run hides those of the same name on other machines */

	if (strchr(word, '/') || runs_list(&runs, &count, err) < 0)
		return error_set(err, "'%s' is not a run directory: it has no recipe.yaml", word);
	for (size_t i = 0; i < count; i++)
		local |= strcmp(runs[i].name, word) == 0 && !run_remote_host(&runs[i]);
	names = xcalloc(count, sizeof(*names));
	for (size_t i = 0; i < count; i++) {
		names[i] = runs[i].name;
		if (strcmp(runs[i].name, word) != 0 || (local && run_remote_host(&runs[i])))
			continue;
		buf_addf(&places, "%s'%s'", found++ ? ", " : "", runs[i].dir);
		last = i;
	}
	if (found == 1) {
		*out = runs[last];
		runs[last] = (struct run){ 0 };
	} else if (found) {
		error_set(err, "'%s' is ambiguous: %s; specify the run directory", word,
			  buf_text(&places));
	} else if ((near = suggest(word, names, count))) {
		error_set(err, "no run named '%s'; did you mean '%s'?", word, near);
	} else {
		error_set(err, "no run or run directory named '%s'; see `dstrain ps`", word);
	}
	runs_free(runs, count);
	return found == 1 ? 0 : -1;
}

/* A run in ./runs comes before those of other directories. */
static int find_by_name(struct run *out, const char *word, struct error *err)
{
	SCOPED_FREE char *here = path_join("runs", word);
	bool is_here = !strchr(word, '/') && look_at(out, here);
	const char *dir = strchr(word, '/') || file_exists(word) ? word : here;
	SCOPED_FREE char *recipe = path_join(dir, RUNDIR_RECIPE);
	int status = is_here ? 0 : find_registered(out, word, err);

	if (status == 0)
		warn_if_older(is_here ? here : out->dir, word);
	else if (access(recipe, F_OK) < 0 && errno == EACCES) /* it may be another user's run */
		error_set(err, "cannot read '%s': %s; only its owner can use a run directory", dir,
			  strerror(errno));
	return status;
}

int run_find(struct run *out, const char *word, struct error *err)
{
	return look_at(out, word) ? 0 : find_by_name(out, word, err);
}

char *run_path(const char *word, struct error *err)
{
	SCOPED(run_release) struct run run = { 0 };

	if (run_file_exists(word, RUNDIR_RECIPE))
		return xstrdup(word);
	return find_by_name(&run, word, err) == 0 ? xstrdup(run.dir) : NULL;
}

void run_release(struct run *run)
{
	free(run->name);
	free(run->dir);
	json_free(run->facts);
	*run = (struct run){ 0 };
}

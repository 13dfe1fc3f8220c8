/* Returns to an unattended run that no process on this machine follows. */
#include "cmd/unattended/recover.h"

#include <stdio.h>

#include "cmd/cli/network_flags.h"
#include "cmd/cli/train_flags.h"
#include "cmd/train/attempt/detach.h"
#include "cmd/train/elastic/terms.h"
#include "cmd/unattended/ending.h"
#include "cmd/unattended/store.h"
#include "cmd/unattended/visit.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/rundir/notify.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/runs.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

/* A host's word is not trusted with this machine's SSH settings, so the hosts file is rebuilt from
 * --hosts, the file that the recipe names, or the hosts' names. */
static int write_hosts(const struct rundir *rundir, const struct train_flags *flags,
		       const struct json *record, struct error *err)
{
	const struct json *list = json_get(record, "hosts");
	SCOPED(settings_release) struct settings recipe = { 0 };
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	SCOPED(opt_texts_release) struct opt_texts known = { 0 };
	SCOPED_BUF struct buf names = { 0 }, text = { 0 };
	const char *spec;

	run_file_recipe(&recipe, rundir->path);
	spec = flags->job.hosts ? flags->job.hosts : recipe_value(&recipe, "hosts", "");
	for (size_t i = 0; i < json_size(list); i++)
		buf_addf(&names, "%s%s:%llu", i ? "," : "",
			 json_get_text_or(json_at(list, i), "name", ""),
			 json_get_count(json_at(list, i), "slots", 1));
	if (network_flags_hosts(&hosts,
				flags->job.hosts || file_exists(spec) ? spec : buf_text(&names),
				err) < 0)
		return -1;
	for (size_t i = 0; i < json_size(list); i++)
		opt_texts_add(&known, json_get_text_or(json_at(list, i), "name", ""));
	hosts_keep_numbers(&hosts, &known);
	hosts_print(&hosts, &text);
	return rundir_write(rundir, RUNDIR_HOSTS, text.data, text.length, err);
}

/* The host may have another name here than on the starting machine. */
static void rename_host(struct json *record, const char *role, const char *name)
{
	const struct json *before = json_get(record, "hosts");
	SCOPED_JSON struct json *hosts = json_array_new();

	for (size_t i = 0; i < json_size(before); i++) {
		struct json *host = json_clone(json_at(before, i));

		json_add(hosts, NULL, host);
		if (json_has_text(host, "name", name))
			return;
		if (json_has_text(host, "name", json_get_text_or(record, role, "")))
			json_add_text(host, "name", name);
	}
	json_add(record, "hosts", TAKE(hosts));
	json_add_text(record, role, name);
}

static int adopt_record(const struct rundir *rundir, const struct train_flags *flags,
			const struct visit *visit, struct error *err)
{
	SCOPED_JSON struct json *record = ending_read_record(rundir->path, err);
	const char *role = visit->mirror.keeps_newer ? "copy" : "coordinator";
	SCOPED_FREE char *directory = rundir_id(rundir);

	if (!record)
		return -1;
	rename_host(record, role, visit->own.count ? flags->from : visit->session.host->name);
	json_add_text(record, "recovered", directory);
	notify_record(record, "notify", flags->notify);
	notify_record(record, "alert", flags->alert);
	json_add_real(record, "alert_after_s", flags->alert_s);
	if (json_get_text(record, "ranks"))
		terms_record(rundir, flags, json_get_text(record, "ranks"));
	if (run_file_write_json(rundir->path, RUNDIR_UNATTENDED, record, err) < 0)
		return -1;
	return write_hosts(rundir, flags, record, err);
}

static int fetch_definition(struct visit *visit, struct rundir *out,
			    const struct train_flags *flags, const char *word, struct error *err)
{
	const char *line = visit_find(visit, word, err), *space = line ? strchr(line, ' ') : NULL;
	SCOPED_FREE char *name = space ? xstrndup(space + 1, strcspn(space + 1, "/\n")) : NULL;

	if (!name ||
	    (!out->path &&
	     rundir_create(out, flags->run_dir, name[strspn(name, ".")] ? name : "run", err) < 0) ||
	    visit_start(visit, line, out->path, err) < 0)
		return -1;
	run_file_remove(out->path, RUNDIR_UNATTENDED);
	mirror_select(&visit->mirror, MIRROR_DEFINITION | MIRROR_RECORD);
	if (visit_pull(visit, err) < 0)
		return -1;
	if (adopt_record(out, flags, visit, err) == 0)
		return 0;
	run_file_remove(out->path, RUNDIR_UNATTENDED);
	return -1;
}

/* The run may have been handed over again while that host was out of reach. */
static int fetch_latest(struct rundir *out, const struct train_flags *flags, struct error *err)
{
	SCOPED(hosts_release) struct hosts hosts = visit_hosts(out->path);

	log_info("run directory %s", out->path);
	for (size_t i = 0; i < hosts.count; i++) {
		SCOPED_JSON struct json *record = run_file_json(out->path, RUNDIR_UNATTENDED);
		const char *id = json_get_text_or(record, "id", "");
		SCOPED(visit_end) struct visit visit = { 0 };
		SCOPED_FREE char *run = xasprintf("\n%.*s", STORE_RUN_DIGITS, id);
		char later[STORE_ID_DIGITS + 1] = "";

		visit_begin(&visit, &hosts, hosts.entries[i].name, err);
		for (const char *at = buf_text(&visit.stores); (at = strstr(at, run));)
			sscanf(++at, "%16[0-9a-f]", later);
		if (strcmp(later, id) <= 0)
			continue;
		log_info("the run has moved; recovering it from '%s'", hosts.entries[i].name);
		if (fetch_definition(&visit, out, flags, later, err) < 0)
			return -1;
	}
	return 0;
}

int recover_run(struct rundir *out, const struct train_flags *flags, const char *word,
		struct error *err)
{
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	SCOPED(visit_end) struct visit visit = { 0 };

	if ((flags->job.hosts && network_flags_hosts(&hosts, flags->job.hosts, err) < 0) ||
	    visit_begin(&visit, &hosts, flags->from, err) < 0 ||
	    fetch_definition(&visit, out, flags, word, err) < 0)
		return -1;
	return fetch_latest(out, flags, err);
}

static void warn_of_secrets(const char *dir)
{
	SCOPED(settings_release) struct settings recipe = { 0 };
	const struct setting *env =
		run_file_recipe(&recipe, dir) ? settings_find(&recipe, "env") : NULL;

	for (size_t i = 0; env && i < env->count; i++)
		if (!strchr(env->values[i], '=') && !getenv(env->values[i]))
			log_warn("'%s' is not set, so new and rebooted hosts cannot join",
				 env->values[i]);
}

int recover_find(struct run *out, const char *word, struct error *err)
{
	char program[] = "/proc/self/exe", command[] = "follow", quiet[] = "--quiet";

	if (run_find(out, word, err) < 0)
		return -1;
	if (!out->live && rundir_is_unattended(out->dir)) {
		log_info("collecting the results of '%s' from its hosts", out->name);
		detach_start((char *[]){ program, command, quiet, out->dir, NULL });
		run_refresh(out);
		if (out->live && run_file_exists(out->dir, RUNDIR_ELASTIC))
			warn_of_secrets(out->dir);
	}
	return 0;
}

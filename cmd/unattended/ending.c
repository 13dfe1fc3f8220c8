/* Turns the files that were copied from a coordinator into the result of a run on this machine. */
#include "cmd/unattended/ending.h"

#include <math.h>
#include <signal.h>
#include <stdio.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/train/inputs/train_unsent.h"
#include "cmd/train/state/train.h"
#include "cmd/train/summary.h"
#include "cmd/unattended/visit.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/provision/connection/workdir.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/safe_copy.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { SHOWN_BYTES = 4096 }; /* of a longer backlog of the log, only warnings are shown */

static bool is_hex(const char *text)
{
	return text && !text[strspn(text, "0123456789abcdef")];
}

/* The hexadecimal members become part of shell commands. */
struct json *ending_read_record(const char *run_dir, struct error *err)
{
	SCOPED_JSON struct json *record = run_file_json(run_dir, RUNDIR_UNATTENDED);
	const char *id = json_get_text(record, "id"), *mark = json_get_text(record, "mark");

	if (is_hex(id) && *id && is_hex(mark) && *mark && is_hex(json_get_text(record, "work")) &&
	    is_hex(json_get_text_or(record, "archive", "")) &&
	    json_get_text_or(record, "store", "")[0] && json_get_text(record, "coordinator") &&
	    json_get_text(record, "name"))
		return TAKE(record);
	error_set(err,
		  "'%s/" RUNDIR_UNATTENDED "' is damaged; recover the run with: dstrain resume "
		  "--from HOST NAME",
		  run_dir);
	return NULL;
}

const char *ending_command(const char *given, const struct json *record, const char *key)
{
	return given ? given : json_get_text(record, key);
}

bool ending_close_record(const char *run_dir, struct json *record)
{
	struct error err;

	json_add_bool(record, "pending", false);
	if (run_file_write_json(run_dir, RUNDIR_UNATTENDED, record, &err) == 0)
		return true;
	log_warn("%s", err.text);
	return false;
}

/* Replaces the path of the store by that of the run directory. A message about the disk names
 * the host instead. Caller frees. */
static char *localise(const char *text, const struct json *record, const char *run_dir)
{
	const char *store = json_get_text(record, "store");
	SCOPED_FREE char *there = xasprintf("%s:%s", json_get_text(record, "coordinator"), store);
	const char *path = strstr(text, "cannot write") || strstr(text, " space") ? there : run_dir;
	struct buf out = { 0 };

	for (const char *at; (at = strstr(text, store)); text = at + strlen(store))
		buf_addf(&out, "%.*s%s", (int)(at - text), text, path);
	buf_addf(&out, "%s", text);
	return buf_take(&out);
}

static const char *after(const char *line, const char *prefix)
{
	return strncmp(line, prefix, strlen(prefix)) == 0 ? line + strlen(prefix) : NULL;
}

void ending_relay_log(struct follow *follow, const struct json *record, uint64_t *offset)
{
	const char *run_dir = follow->rundir.path;
	SCOPED_FREE char *path = path_join(run_dir, RUNDIR_COORDINATOR_LOG), *line = NULL;
	FILE *file = fopen(path, "re");
	uint64_t bytes = 0;
	size_t size = 0;
	ssize_t length;

	if (!file)
		return;
	file_size(&bytes, path, IGNORE_ERROR);
	fseeko(file, (off_t)*offset, SEEK_SET);
	while ((length = getline(&line, &size, file)) > 0 && line[length - 1] == '\n') {
		SCOPED_FREE char *text = NULL;
		const char *rest;

		line[length - 1] = '\0';
		text = localise(line, record, run_dir);
		*offset += (uint64_t)length;
		if ((rest = after(text, "dstrain: warning: ")) ||
		    (rest = after(text, "dstrain: error: ")))
			log_warn_lines(rest, LOG_ALWAYS);
		else if ((rest = after(text, "dstrain: ")) && bytes < *offset + SHOWN_BYTES)
			log_info("%s", rest);
		else
			follow->has_skipped = true;
	}
	fclose(file);
}

/* For a coordinator that has left no result. */
static struct json *lost_result(const struct ending *ending)
{
	const char *dir = ending->follow->rundir.path,
		   *command = json_get_text(ending->record, "command");
	const struct json *hosts = json_get(ending->record, "hosts");
	SCOPED(manifest_release) struct manifest newest = { 0 };
	struct error why;
	struct summary summary = { .end = ending->is_killed ? SUPERVISE_ABORTED : SUPERVISE_LOST,
				   .why = &why,
				   .name = json_get_text(ending->record, "name"),
				   .rundir = dir,
				   .hosts = json_size(hosts),
				   .exit_status = ending->is_killed ? 128 + SIGTERM : EXIT_LOST };

	free(rundir_newest_checkpoint(dir, &newest, &why));
	for (size_t i = 0; i < json_size(hosts); i++)
		summary.world += json_get_count(json_at(hosts, i), "slots", 1);
	summary.checkpoint_step = newest.step;
	summary.totals = (struct progress_totals){ .step = newest.step,
						   .elapsed_s = newest.elapsed_s,
						   .last_loss = NAN,
						   .command = command,
						   .launched = command };
	if (ending->is_absent)
		error_set(&why,
			  "the hosts no longer have the run; another machine has collected it, "
			  "or it was removed");
	else
		error_set(&why, "the coordinator on '%s' was lost",
			  json_get_text(ending->record, "coordinator"));
	return summary_json(&summary);
}

static void localise_result(const struct ending *ending, struct json *result)
{
	static const char *const texts[] = { "error", "report" };
	const char *dir = ending->follow->rundir.path;
	const struct json *extra = json_get(ending->record, "result");

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		SCOPED_FREE char *text =
			localise(json_get_text_or(result, texts[i], ""), ending->record, dir);

		if (text[0])
			json_add_text(result, texts[i], text);
	}
	for (size_t i = 0; i < json_size(extra); i++)
		json_copy_member(result, extra, json_key_at(extra, i));
	json_add_text(result, "run_dir", dir);
	safe_copy_add(result, dir);
	if (ending->signal && json_get_count(result, "exit_status", 0) >= 128)
		json_add_count(result, "exit_status", 128 + (uint64_t)ending->signal);
}

/* Only this machine knows which of its files a script has missed. */
static void explain_result(const struct train *train, struct json *result)
{
	struct error why;

	error_set(&why, "%s", json_get_text(result, "error"));
	train_unsent_explain(&why, &train->files, json_get_text(result, "report"));
	json_add_text(result, "error", why.text);
}

/* Everything must be on this disk before the hosts' copies are removed. */
static int store_result(const struct ending *ending, struct error *err)
{
	const struct rundir *rundir = &ending->follow->rundir;

	if (rundir_check(rundir, err) < 0 ||
	    run_file_write_json(rundir->path, RUNDIR_RESULT, ending->result, err) < 0)
		return -1;
	return mirror_sync(rundir->path, err);
}

void ending_collect(struct ending *ending)
{
	const char *dir = ending->follow->rundir.path,
		   *host = json_get_text(ending->record, "coordinator");
	SCOPED_JSON struct json *notes = run_file_json(dir, RUNDIR_ENDING);
	struct json *result = ending->result ? ending->result : run_file_json(dir, RUNDIR_RESULT);
	bool is_lost = !result;
	enum visit_owner owner = VISIT_FOREIGN;
	struct error err;

	ending->result = result = result ? result : lost_result(ending);
	localise_result(ending, result);
	if (ending->train && json_get_text(result, "error"))
		explain_result(ending->train, result);
	/* The last weights may have caused a failure, so one more checkpoint stays. */
	collect_prune(dir, ending->newest_step,
		      json_get_count(ending->record, "keep", 1) + !!json_get_text(result, "error"));
	if (store_result(ending, &err) < 0) {
		log_warn("%s; the hosts keep the run until it can be stored here", err.text);
		return;
	}
	if (is_lost && ending->from_copy && !ending->is_absent)
		log_warn("using the copy of the run; if '%s' returns, it may have newer results: "
			 "dstrain resume --from %s %s",
			 host, shell_quote(host).text, json_get_text(ending->record, "id"));
	if (ending->is_absent) /* another machine may have adopted the working directories */
		run_file_remove(dir, RUNDIR_WORK "/id");
	ending->is_repeated = is_lost ? json_get_text(ending->record, "ranks") != NULL
				      : json_get_bool(notes, "again", false);
	if (ending->lacks_outputs)
		log_warn("'%s' on %s has no whole set of outputs, so those here may be older; the "
			 "hosts keep the run until `dstrain clean --force`",
			 json_get_text(ending->record, "store"), host);
	else if (!ending->is_absent)
		owner = visit_clean_up(ending->hosts, dir, ending->record, notes,
				       !ending->from_copy ? VISIT_COORDINATOR
				       : is_lost	  ? VISIT_PARTIAL_COPY
							  : VISIT_COPY);
	ending->is_ours = owner == VISIT_OURS || (owner == VISIT_DOUBTFUL && ending->was_live);
	ending->has_moved = owner == VISIT_DOUBTFUL && !ending->is_ours && !summary_is_done(result);
	if (ending->has_moved)
		log_warn("the copy on '%s' is gone, so the run has probably been continued from "
			 "there; resuming this directory would start a second, separate run",
			 json_get_text(ending->record, "copy"));
	if (rundir_check(&ending->follow->rundir, &err) == 0) /* the clean-up may take long */
		ending_close_record(dir, ending->record);
	else
		ending->is_ours = false;
	if (ending->is_ours && json_get_text(ending->record, "work")[0] &&
	    workdir_adopt(dir, json_get_text(ending->record, "work"), &err) < 0)
		log_warn("%s", err.text);
}

static bool driver_continues(struct driver *driver, const struct ending *ending)
{
	uint64_t saved = json_get_count(ending->result, "checkpoint_step", 0);

	driver->elastic = true;
	driver->restarts = json_get_text(ending->record, "command");
	driver->max_restarts = json_get_count(ending->record, "restarts", 0);
	driver_report(driver, &(struct driver_attempt){ .end = SUPERVISE_LOST,
							.began = true,
							.step = saved,
							.saved = saved });
	return !driver->ended;
}

/* `resume` continues a run that it finds unfinished, whatever has ended it. */
static bool continues(const struct ending *ending)
{
	struct follow *follow = ending->follow;

	if (ending->is_stopped || !ending->is_ours)
		return !ending->is_stopped && ending->is_absent && follow->mode == FOLLOW_CHANGED;
	if (ending->was_live)
		return ending->is_repeated && driver_continues(&follow->driver, ending);
	return follow->mode == FOLLOW_CHANGED ||
	       (follow->mode == FOLLOW_RESUMED && !summary_is_done(ending->result));
}

int ending_report(struct ending *ending)
{
	SCOPED_JSON struct json *result = ending->result;
	const struct train_flags *flags = ending->flags;
	struct follow *follow = ending->follow;
	const char *command = ending_command(flags->notify, ending->record, "notify");
	bool prints = follow->mode != FOLLOW_COLLECTED;

	follow->again = continues(ending);
	if (json_get_text(result, "error") &&
	    (ending->is_repeated || json_has_text(result, "state", "lost")))
		alert_raise(ending->alerts, ALERT_LOST, json_get_text(result, "error"));
	if (follow->again) {
		if (json_get_text(result, "error"))
			log_warn("%s", json_get_text(result, "error"));
		return EXIT_DONE;
	}
	if (prints && flags->common.json)
		output_json(result);
	else if (prints && summary_is_done(result) && !flags->common.quiet)
		summary_print(result, follow->mode != FOLLOW_STARTED || follow->has_skipped);
	if (prints && !ending->has_moved) /* it advises a resume */
		summary_log(result);
	else if (prints && json_get_text(result, "error"))
		log_error("%s", json_get_text(result, "error"));
	control_server_close(TAKE(follow->server), result);
	rundir_release(&follow->rundir);
	if (command)
		notify(command, result);
	return (int)json_get_count(result, "exit_status", EXIT_FAILED);
}

/* Notifications: the --notify command when a run has ended, and alerts while it runs. */
#define _GNU_SOURCE /* memfd_create, pipe2 */
#include "lib/rundir/notify.h"

#include <fcntl.h>
#include <math.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/units.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/rundir.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/process.h"
#include "lib/system/stop.h"

#define LIMIT_S 60.0
#define LOOK_S	0.1 /* interval between checks for Ctrl-C */

#define AFTER_S	 300.0 /* default of --alert-after */
#define BURST	 3
#define PERIOD_S 600.0 /* after a burst, each type of event is raised once in this time */

static char *text_fact(const char *name, const struct json *result, const char *key)
{
	return xasprintf("%s=%s", name, json_get_text_or(result, key, ""));
}

/* The value is empty if the result has no such metric. */
static char *number_fact(const char *name, const struct json *result, const char *key)
{
	double value = json_get_real(result, key, NAN);

	return isnan(value) ? xasprintf("%s=", name) : xasprintf("%s=%.6g", name, value);
}

static char *directory_fact(const struct json *result)
{
	SCOPED_FREE char *path = path_absolute(json_get_text(result, "run_dir"));

	return xasprintf("DSTRAIN_DIRECTORY=%s", path);
}

/* A file in memory, as a pipe might not hold the result until the command reads it; -1: failed. */
static int result_file(const struct json *result)
{
	int file = memfd_create("result.json", MFD_CLOEXEC);
	SCOPED_BUF struct buf text = { 0 };

	json_print(result, 2, &text);
	if (file >= 0 &&
	    (file_write_all(file, text.data, text.length) < 0 || lseek(file, 0, SEEK_SET) < 0))
		file_close(&file);
	return file;
}

static void notify_await(struct process *process)
{
	double deadline = clock_now() + LIMIT_S;
	struct process_status status = { 0 };

	while (!process_wait(process, clock_now() + LOOK_S, &status)) {
		bool stopped = stop_take() != 0;

		if (!stopped && clock_now() < deadline)
			continue;
		process_kill(process, SIGKILL);
		log_warn(stopped ? "the --notify command was interrupted"
				 : "the --notify command timed out after one minute");
		return;
	}
	if (!status.exited)
		log_warn("the --notify command was killed by signal %d", status.signal);
	else if (status.code != 0)
		log_warn("the --notify command failed: exit status %d", status.code);
}

/* Takes ownership of the strings in `facts`, and of `input`. */
static int start_command(struct process *process, const char *command, char *facts[], int input,
			 struct error *err)
{
	int status = process_start_shell(process, command, facts, input, err);

	file_close(&input);
	for (size_t i = 0; facts[i]; i++)
		free(facts[i]);
	return status;
}

void notify(const char *command, const struct json *result)
{
	char *facts[] = { text_fact("DSTRAIN_NAME", result, "name"),
			  text_fact("DSTRAIN_STATE", result, "state"),
			  text_fact("DSTRAIN_ERROR", result, "error"),
			  directory_fact(result),
			  number_fact("DSTRAIN_EXIT_STATUS", result, "exit_status"),
			  number_fact("DSTRAIN_LOSS", result, "loss"),
			  number_fact("DSTRAIN_ACCURACY", result, "accuracy"),
			  number_fact("DSTRAIN_SECONDS", result, "elapsed_s"),
			  NULL };
	struct process process = { 0 };
	struct error err;

	while (stop_take()) /* what ended the run is not meant for the command */
		;
	if (start_command(&process, command, facts, result_file(result), &err) < 0)
		log_warn("cannot run the --notify command: %s", err.text);
	else
		notify_await(&process);
	process_release(&process);
}

void notify_failure(const char *command, const struct alerts *run, const char *state,
		    const char *why)
{
	SCOPED_JSON struct json *result = json_object_new();

	json_add_text(result, "name", run->name);
	json_add_text(result, "run_dir", run->run_dir);
	json_add_text(result, "state", state);
	json_add_text(result, "error", why);
	json_add_count(result, "exit_status", EXIT_FAILURE);
	if (command)
		notify(command, result);
}

/* The shell exits at once. Its background job would otherwise read /dev/null. */
static void start_background(const char *job, char *facts[], int input)
{
	SCOPED_FREE char *line = xasprintf("exec 3<&0; { %s; } <&3 3<&- &", job);
	SCOPED(process_release) struct process process = { 0 };
	struct error err;

	if (start_command(&process, line, facts, input, &err) < 0)
		log_warn("cannot run the --alert command: %s", err.text);
	else
		process_wait(&process, INFINITY, &(struct process_status){ 0 });
}

/* The pipe stays open until this process ends. */
void notify_watch(const struct alerts *alerts, const char *on_end)
{
	SCOPED_FREE char *job = xasprintf(
		"exec /proc/$PPID/exe watchdog -- \"$DSTRAIN_DIRECTORY\" %g >/dev/null 2>&1",
		alerts->after_s);
	int ends[2];

	if ((!alerts->command && !on_end) || pipe2(ends, O_CLOEXEC) < 0)
		return;
	start_background(
		job,
		(char *[]){ xasprintf("DSTRAIN_ALERT=%s", alerts->command ? alerts->command : ""),
			    xasprintf("DSTRAIN_NOTIFY=%s", on_end ? on_end : ""),
			    xasprintf("DSTRAIN_NAME=%s", alerts->name),
			    xasprintf("DSTRAIN_DIRECTORY=%s", alerts->run_dir), NULL },
		ends[0]);
}

/* A command from an earlier record has its directory already. */
void notify_record(struct json *record, const char *key, const char *command)
{
	static const char prefix[] = "cd -P -- ";
	SCOPED_FREE char *here = getcwd(NULL, 0), *line = NULL;

	if (here && command && strncmp(command, prefix, strlen(prefix)) != 0)
		line = xasprintf("%s%s\n%s", prefix, shell_quote(here).text, command);
	json_add_text(record, key, line ? line : command);
}

void alert_run(const char *command, const struct json *event)
{
	char *facts[] = { xasprintf("DSTRAIN_ALERT=%s", command),
			  text_fact("DSTRAIN_NAME", event, "name"),
			  text_fact("DSTRAIN_EVENT", event, "event"),
			  text_fact("DSTRAIN_MESSAGE", event, "message"),
			  directory_fact(event),
			  xstrdup(RUNDIR_CREATOR "="), /* else a retry of a queued job kills it */
			  NULL };

	start_background("timeout -s KILL 60 /bin/sh -c \"$DSTRAIN_ALERT\" || echo \"warning: the "
			 "--alert command failed or timed out: exit status $?\" >&2",
			 facts, result_file(event));
}

void alert_raise(struct alerts *alerts, enum alert_event event, const char *message)
{
	static const char *const names[ALERT_EVENTS] = { "lost", "wait", "stall", "backup" };
	SCOPED_JSON struct json *json = json_object_new();
	double now = clock_now();

	if (alerts->due[event] > now + (BURST - 1) * PERIOD_S)
		return;
	alerts->due[event] = fmax(alerts->due[event], now) + PERIOD_S;
	json_add_text(json, "kind", "event");
	json_add_text(json, "event", names[event]);
	json_add_text(json, "message", message);
	json_add_text(json, "name", alerts->name);
	json_add_text(json, "run_dir", alerts->run_dir);
	json_add_real(json, "time", clock_wall());
	control_server_send(alerts->server, json);
	if (alerts->command)
		alert_run(alerts->command, json);
}

double alert_patience(const struct alerts *alerts)
{
	return alerts && alerts->after_s > 0 ? alerts->after_s : AFTER_S;
}

void alert_pause(struct alerts *alerts, enum alert_event event, double seconds, const char *why)
{
	bool is_long = seconds >= alert_patience(alerts);
	struct error message;

	if (is_long && !alerts->pause_raised) {
		error_set(&message, "%s for %s: %s",
			  event == ALERT_BACKUP ? "unable to save" : "no progress",
			  units_show_seconds(round(seconds)).text, why);
		alert_raise(alerts, event, message.text);
	}
	alerts->pause_raised = is_long;
}

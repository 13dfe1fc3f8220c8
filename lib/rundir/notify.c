/* The command of --notify, which runs once a run has ended. */
#define _GNU_SOURCE /* memfd_create */
#include "lib/rundir/notify.h"

#include <math.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/process.h"
#include "lib/system/stop.h"

#define LIMIT_S 60.0
#define LOOK_S	0.1 /* interval between checks for Ctrl-C */

static char *text_fact(const char *name, const struct json *result, const char *key)
{
	const char *text = json_get_text(result, key);

	return xasprintf("%s=%s", name, text ? text : "");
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
	int input = result_file(result);
	struct error err;

	while (stop_take()) /* what ended the run is not meant for the command */
		;
	if (process_start_shell(&process, command, facts, input, &err) < 0)
		log_warn("cannot run the --notify command: %s", err.text);
	else
		notify_await(&process);
	process_release(&process);
	file_close(&input);
	for (size_t i = 0; facts[i]; i++)
		free(facts[i]);
}

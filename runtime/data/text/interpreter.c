/* Runs embedded Python modules. */
#include "runtime/data/text/interpreter.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/shell.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/process_run.h"

enum { POLL_MS = 100, EXIT_S = 5, ERROR_TAIL = 400 };

/* Reads the module from stdin. Python's -I would also hide packages from `pip install --user`. */
static char loader[] = "import sys\n"
		       "sys.path[:] = filter(None, sys.path)\n"
		       "import os\n"
		       "sys.path[:] = [p for p in sys.path if os.path.realpath(p) != os.getcwd()]\n"
		       "exec(sys.stdin.buffer.read(int(sys.argv[1])))\n";

int interpreter_start(struct interpreter *interpreter, const char *module, const char *purpose,
		      const char *package, struct error *err)
{
	const char *given = getenv("DSTRAIN_PYTHON"), *dirs = getenv("PATH");
	const char *name = given && *given ? given : "python3";
	char *python = strchr(name, '/') ? path_expand(name)
					 : path_find_program(name, dirs ? dirs : "/usr/bin:/bin");
	char option[] = "-c", length[24];
	int status;

	snprintf(length, sizeof(length), "%zu", strlen(module));
	if (!python || access(python, X_OK) < 0)
		status =
			error_set(err,
				  "%s needs the Python package %s, but '%s' was not found; install "
				  "Python and run `python3 -m pip install %s`, or set "
				  "DSTRAIN_PYTHON to an interpreter that has it",
				  purpose, package, name, package);
	else
		status = process_start(&interpreter->process,
				       (char *[]){ python, option, loader, length, NULL }, NULL,
				       err);
	if (status < 0) {
		free(python);
		return -1;
	}
	interpreter->python = python;
	buf_add(&interpreter->input, module, strlen(module));
	return 0;
}

bool interpreter_exchange(struct interpreter *interpreter)
{
	struct process *process = &interpreter->process;
	struct pollfd polls[] = { { .fd = interpreter->input.length ? process->in : -1,
				    .events = POLLOUT },
				  { .fd = process->out, .events = POLLIN },
				  { .fd = process->err, .events = POLLIN } };

	if (process->out < 0 && process->err < 0)
		return false;
	if (poll(polls, ARRAY_SIZE(polls), POLL_MS) <= 0)
		return true;
	if (polls[0].revents) {
		ssize_t sent = polls[0].revents & POLLERR
				       ? 0
				       : write(process->in, interpreter->input.data,
					       interpreter->input.length);

		if (sent > 0)
			buf_consume(&interpreter->input, (size_t)sent);
		else if (sent == 0 || (errno != EAGAIN && errno != EINTR))
			buf_release(&interpreter->input);
	}
	if (polls[1].revents)
		process_read(&process->out, &interpreter->output, PROCESS_READ_BYTES);
	if (polls[2].revents)
		process_read(&process->err, &interpreter->errors, PROCESS_READ_BYTES);
	return true;
}

struct process_status interpreter_finish(struct interpreter *interpreter)
{
	struct process_status status = { 0 };
	struct buf *errors = &interpreter->errors;

	process_wait(&interpreter->process, clock_now() + EXIT_S, &status);
	buf_flatten_tail(errors, ERROR_TAIL);
	return status;
}

int interpreter_lacks(const struct interpreter *interpreter, const char *purpose,
		      const char *package, struct error *err)
{
	return error_set(err,
			 "%s needs the Python package %s; install it with `%s -m pip install %s`, "
			 "or set DSTRAIN_PYTHON to an interpreter that has it",
			 purpose, package, shell_path(interpreter->python).text, package);
}

void interpreter_release(struct interpreter *interpreter)
{
	if (interpreter->process.ops)
		process_kill(&interpreter->process, SIGKILL);
	process_release(&interpreter->process);
	buf_release(&interpreter->input);
	buf_release(&interpreter->output);
	buf_release(&interpreter->errors);
	free(interpreter->python);
	*interpreter = (struct interpreter){ 0 };
}

/* Runs embedded Python modules. */
#include "runtime/data/text/interpreter.h"

#include <math.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/utf8.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/stop.h"
#include "runtime/data/text/json_line.h"

enum { EXIT_S = 5, ERROR_TAIL = 400 };

/* Reads the module from stdin. Python's -I would also hide packages from `pip install --user`. */
static char loader[] = "import sys\n"
		       "sys.path[:] = filter(None, sys.path)\n"
		       "import os\n"
		       "sys.path[:] = [p for p in sys.path if os.path.realpath(p) != os.getcwd()]\n"
		       "exec(sys.stdin.buffer.read(int(sys.argv[1])))\n";

/* Slurm also passes the wheel's variable to hosts that lack its Python. */
static const char *python_name(void)
{
	const char *given = getenv("DSTRAIN_PYTHON"), *wheel = getenv("DSTRAIN_WHEEL_PYTHON");

	if (given && *given)
		return given;
	return wheel && access(wheel, X_OK) == 0 ? wheel : "python3";
}

int interpreter_start(struct interpreter *interpreter, const char *module, const char *purpose,
		      const char *package, struct error *err)
{
	const char *name = python_name(), *dirs = getenv("PATH");
	SCOPED_FREE char *python = strchr(name, '/')
					   ? path_expand(name)
					   : path_find_program(name, dirs ? dirs : "/usr/bin:/bin");
	char option[] = "-c", length[24];

	snprintf(length, sizeof(length), "%zu", strlen(module));
	if ((!python || access(python, X_OK) < 0) && !package)
		return error_set(err,
				 "%s needs Python, but '%s' was not found; install it, or set "
				 "DSTRAIN_PYTHON to an interpreter",
				 purpose, name);
	if (!python || access(python, X_OK) < 0)
		return error_as(err, ERROR_NO_PACKAGE,
				"%s needs the Python package %s, but '%s' was not found; install "
				"Python and run `python3 -m pip install %s`, or set "
				"DSTRAIN_PYTHON to an interpreter that has it",
				purpose, package, name, package);
	if (process_start(&interpreter->child.process,
			  (char *[]){ python, option, loader, length, NULL }, NULL, err) < 0)
		return -1;
	interpreter->python = TAKE(python);
	interpreter->purpose = purpose;
	interpreter->package = package;
	buf_add(&interpreter->child.input, module, strlen(module));
	return 0;
}

struct process_status interpreter_finish(struct interpreter *interpreter)
{
	child_wait(&interpreter->child, clock_now() + EXIT_S);
	buf_flatten_tail(&interpreter->child.errors, ERROR_TAIL);
	return interpreter->child.status;
}

int interpreter_lacks(const struct interpreter *interpreter, const char *purpose,
		      const char *package, struct error *err)
{
	return error_as(err, ERROR_NO_PACKAGE,
			"%s needs the Python package %s; install it with `%s -m pip install %s`, "
			"reinstall dstrain's wheel with the extra [%s], or set DSTRAIN_PYTHON to "
			"an interpreter that has it",
			purpose, package, shell_path(interpreter->python).text, package, package);
}

static void explain_exit(struct interpreter *interpreter, struct error *err)
{
	struct process_status status = interpreter_finish(interpreter);
	const char *python = interpreter->python, *purpose = interpreter->purpose;

	if (status.exited && status.code == INTERPRETER_NO_PACKAGE && interpreter->package)
		interpreter_lacks(interpreter, purpose, interpreter->package, err);
	else if (status.signal == SIGPROF)
		error_set(err, "%s took too long; check it for endless loops", purpose);
	else if (status.signal)
		error_set(err, "'%s' was killed by signal %d while %s", python, status.signal,
			  purpose);
	else
		error_set(err, "'%s' exited while %s%s%s", python, purpose,
			  interpreter->child.errors.length ? ": " : "",
			  buf_text(&interpreter->child.errors));
}

struct json *interpreter_request(struct interpreter *interpreter, const char *verb,
				 const char *text, size_t length, struct error *err)
{
	struct child *child = &interpreter->child;
	SCOPED_JSON struct json *reply = NULL;
	SCOPED_FREE char *line = NULL;

	buf_addf(&child->input, "%s ", verb);
	buf_add(&child->input, text, length);
	buf_add(&child->input, "\n", 1);
	buf_consume(&child->output, child->output.length);
	child->stop = stop_flag();
	line = child_line(child, INFINITY);
	if (!line) {
		if (stop_signal())
			error_set(err, "interrupted while %s", interpreter->purpose);
		else
			explain_exit(interpreter, err);
		return NULL;
	}
	reply = json_line_parse(line, strlen(line), err);
	if (json_get(reply, "result"))
		return json_clone(json_get(reply, "result"));
	if (json_get_text(reply, "error"))
		error_as(err, json_get_bool(reply, "roles", false) ? ERROR_ROLES : ERROR_OWN, "%s",
			 json_get_text(reply, "error"));
	else
		error_set(err, "unexpected output from '%s': %.80s", interpreter->python, line);
	utf8_mask_controls(err->text);
	return NULL;
}

void interpreter_release(struct interpreter *interpreter)
{
	child_release(&interpreter->child);
	free(interpreter->python);
	*interpreter = (struct interpreter){ 0 };
}

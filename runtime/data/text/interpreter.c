/* Runs embedded Python modules. */
#include "runtime/data/text/interpreter.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"

enum { EXIT_S = 5, ERROR_TAIL = 400 };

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
	SCOPED_FREE char *python = strchr(name, '/')
					   ? path_expand(name)
					   : path_find_program(name, dirs ? dirs : "/usr/bin:/bin");
	char option[] = "-c", length[24];

	snprintf(length, sizeof(length), "%zu", strlen(module));
	if (!python || access(python, X_OK) < 0)
		return error_set(err,
				 "%s needs the Python package %s, but '%s' was not found; install "
				 "Python and run `python3 -m pip install %s`, or set "
				 "DSTRAIN_PYTHON to an interpreter that has it",
				 purpose, package, name, package);
	if (process_start(&interpreter->child.process,
			  (char *[]){ python, option, loader, length, NULL }, NULL, err) < 0)
		return -1;
	interpreter->python = TAKE(python);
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
	return error_set(err,
			 "%s needs the Python package %s; install it with `%s -m pip install %s`, "
			 "or set DSTRAIN_PYTHON to an interpreter that has it",
			 purpose, package, shell_path(interpreter->python).text, package);
}

void interpreter_release(struct interpreter *interpreter)
{
	child_release(&interpreter->child);
	free(interpreter->python);
	*interpreter = (struct interpreter){ 0 };
}

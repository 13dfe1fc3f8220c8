/* Starts the background processes of a queue, each in a session of its own. */
#define _GNU_SOURCE /* POSIX_SPAWN_SETSID, pipe2, environ */
#include "lib/queue/spawn.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/queue/job_queue.h"
#include "lib/rundir/rundir.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define SELF "/proc/self/exe"

struct spawn {
	const char *program;
	char *const *argv;
	const char *log;	 /* receives stdout and stderr; NULL: they are dropped */
	const char *environment; /* file with a NUL after each variable; NULL: our environment */
	int input;		 /* -1: none */
};

/* Returns variables that point into `text`. Drops the mark of an enclosing job, whose next attempt
 * would kill the new process as a leftover. */
static char **read_environment(struct buf *text, const char *path)
{
	static const char mark[] = RUNDIR_CREATOR "=";
	char **variables = NULL;
	size_t count = 0;

	if (!path || file_read(text, path, SIZE_MAX / 2, IGNORE_ERROR) < 0)
		for (char **variable = environ; *variable; variable++)
			buf_add(text, *variable, strlen(*variable) + 1);
	for (size_t at = 0; at < text->length; at += strlen(text->data + at) + 1)
		if (strncmp(text->data + at, mark, strlen(mark)) != 0)
			ARRAY_APPEND(variables, count, text->data + at);
	ARRAY_APPEND(variables, count, NULL);
	return variables;
}

static int spawn_process(const struct spawn *spawn, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	SCOPED_FREE char **variables = read_environment(&text, spawn->environment);
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attributes;
	sigset_t none, usual;
	pid_t pid = -1;
	int failure;

	sigemptyset(&none);
	sigfillset(&usual);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK |
						      POSIX_SPAWN_SETSIGDEF);
	posix_spawnattr_setsigmask(&attributes, &none);
	posix_spawnattr_setsigdefault(&attributes, &usual);
	posix_spawn_file_actions_init(&files);
	if (spawn->input < 0)
		posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
	else
		posix_spawn_file_actions_adddup2(&files, spawn->input, STDIN_FILENO);
	posix_spawn_file_actions_addopen(&files, STDOUT_FILENO,
					 spawn->log ? spawn->log : "/dev/null",
					 O_WRONLY | O_APPEND | (spawn->log ? O_CREAT : 0), 0600);
	posix_spawn_file_actions_adddup2(&files, STDOUT_FILENO, STDERR_FILENO);
	posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
	failure = posix_spawn(&pid, spawn->program, &files, &attributes, spawn->argv, variables);
	if (failure)
		pid = error_set(err, "cannot start '%s': %s", spawn->program, strerror(failure));
	posix_spawn_file_actions_destroy(&files);
	posix_spawnattr_destroy(&attributes);
	return pid;
}

char *spawn_own_path(void)
{
	return realpath(SELF, NULL);
}

int spawn_server(const struct job_queue *queue, struct error *err)
{
	char name[] = "dstrain", command[] = "queue", word[] = "serve";
	char *const argv[] = { name, command, word, NULL };
	SCOPED_FREE char *log = path_join(queue->journal.dir, "serve.log");

	return spawn_process(&(struct spawn){ SELF, argv, log, NULL, -1 }, err);
}

int spawn_job(const struct job_queue *queue, const struct queue_job *job, struct error *err)
{
	char name[] = "dstrain", command[] = "queue", word[] = "job", id[16], start[16];
	char *const argv[] = { name, command, word, id, start, NULL };
	const char *program = json_get_text(job->facts, "program");
	SCOPED_FREE char *log = job_queue_file(queue, job->id, "log");
	SCOPED_FREE char *environment = job_queue_file(queue, job->id, "environment");

	snprintf(id, sizeof(id), "%u", job->id);
	snprintf(start, sizeof(start), "%u", job->starts);
	if (program && access(program, X_OK) < 0) {
		log_warn("job %u was submitted with '%s', which no longer exists; using the same "
			 "dstrain executable as the queue server",
			 job->id, program);
		program = NULL;
	}
	return spawn_process(
		&(struct spawn){ program ? program : SELF, argv, log, environment, -1 }, err);
}

/* A shell reads from a pipe, and gets end of file if the server dies. Any queue command starts a
 * server; the delay slows a crash loop down. */
int spawn_watchdog(void)
{
	char shell[] = "/bin/sh", flag[] = "-c";
	char script[] = "read -r _ || { sleep 1; exec \"$0\" queue; }";
	SCOPED_FREE char *program = spawn_own_path();
	char *const argv[] = { shell, flag, script, program, NULL };
	int life[2] = { -1, -1 };
	struct error err;

	if (program && pipe2(life, O_CLOEXEC) == 0 &&
	    spawn_process(&(struct spawn){ shell, argv, NULL, NULL, life[0] }, &err) < 0) {
		log_warn("%s", err.text);
		file_close(&life[1]);
	}
	file_close(&life[0]);
	return life[1];
}

void spawn_dismiss_watchdog(int watchdog)
{
	if (watchdog >= 0)
		file_write_all(watchdog, "\n", 1);
	file_close(&watchdog);
}

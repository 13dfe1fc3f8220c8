/* A child process, on this machine or over SSH, with its three streams. */
#ifndef DSTRAIN_LIB_SYSTEM_PROCESS_H
#define DSTRAIN_LIB_SYSTEM_PROCESS_H

#include <stdbool.h>

struct error;

struct process_status {
	bool exited; /* the program exited, with `code` */
	int code;
	int signal;	  /* killed by this signal, if not exited; 0: unknown */
	char reason[256]; /* e.g. "connection to 'node3' lost"; "" if code or signal suffice */
};

struct process_ops {
	/* 1: ended, *status is filled; 0: still running at the deadline (clock_now). */
	int (*wait)(void *state, double deadline, struct process_status *status);
	void (*kill)(void *state, int signal); /* best effort; the whole process group */
	bool (*is_stopped)(const void *state); /* optional */
	void (*release)(void *state);	       /* after it ended, or giving up on it */
};

/* Zeroed is valid: no process. The descriptors are non-blocking and close-on-exec; set one to -1
 * after closing it. Closing `in` gives the program end of file. */
struct process {
	int in, out, err;
	const struct process_ops *ops;
	void *state;
};

/* Starts argv[0] (a path) locally, in a new process group that dies with this process. Call it from
 * the main thread. `environment` is a NULL-terminated list of "NAME=value" strings added to ours,
 * and may be NULL. */
int process_start(struct process *out, char *const argv[], char *const environment[],
		  struct error *err);
/* Like process_start, but on the given streams, which the caller closes. The calling thread must
 * outlive the process. */
int process_start_on(struct process *out, char *const argv[], const int streams[3],
		     struct error *err);
/* Like process_start, for a user's shell command. It reads `input` and writes to our stderr. Its
 * background processes, such as a mail delivery agent, keep running after it exits. */
int process_start_shell(struct process *out, const char *command, char *const environment[],
			int input, struct error *err);
/* A program that writes its stdout and stderr to our stderr. It has no input, and the user's umask.
 */
struct process_joining {
	char *const *argv;	  /* a name without a slash is searched for in PATH */
	char *const *environment; /* as above */
	const char *directory;	  /* its working directory; NULL: ours */
	int passed;		  /* the descriptor that it gets as number 3; -1: none */
	const int *outputs;	  /* descriptors for its stdout and stderr instead; may be NULL */
	bool quiet;		  /* its output is dropped instead */
	const char *mark; /* a unique variable of `environment`: its heirs die too; may be NULL */
};
/* Like process_start, without streams. The calling thread must outlive the process. Everything in
 * its process group also dies with this process. */
int process_start_joining(struct process *out, const struct process_joining *program,
			  struct error *err);
/* Adopts a child that another process started on our behalf, as if process_start_joining had
 * started it, with our limits and a new session. Returns -1 if there is no such child. */
int process_adopt(struct process *out, int pid);
int process_pid(const struct process *process); /* 0: exited or remote */
/* True if a signal or a debugger has stopped the process. Always false for remote processes. */
bool process_is_stopped(const struct process *process);
int process_wait(struct process *process, double deadline, struct process_status *status);
void process_kill(struct process *process, int signal);
void process_release(struct process *process); /* closes open descriptors; zeroed is fine */

#endif

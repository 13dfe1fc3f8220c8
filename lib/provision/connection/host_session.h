/* A host's state during a run: its SSH session, cache directory and remote processes. */
#ifndef DSTRAIN_LIB_PROVISION_CONNECTION_HOST_SESSION_H
#define DSTRAIN_LIB_PROVISION_CONNECTION_HOST_SESSION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"
#include "lib/system/process.h"

struct buf;
struct error;
struct host;
struct json;
struct workdir;
struct provision_program;
struct ssh;

/* A host's shell waits SSH_INPUT_S for a command. It gets one only during the first SHELL_FRESH_S,
 * so that it does not exit while the command is on its way. */
enum { SHELL_FRESH_S = 10 };
#define SHELL_AWAIT_COMMAND "eval \"$($dstrain_w /bin/sh -c 'IFS= read -r c && printf %s \"$c\"')\""

struct host_session {
	const struct host *host;		 /* borrowed */
	struct ssh *ssh;			 /* NULL for a local host, as is `program` */
	const struct provision_program *program; /* binary for this host; borrowed */
	char *cache_dir, *binary;		 /* paths on the host; NULL for a local host */
	char *address;	  /* address that SSH connected to; NULL before addresses_resolve */
	char network[16]; /* the interface that routes_find has selected; "": none */
	/* A remote shell that waits for a command on stdin, so that the first command needs no new
	 * channel. Zeroed if the host lacked the binary. */
	struct process shell;
	double shell_until; /* clock_now() after which the shell may be about to exit */
	bool lacks_program, lacks_data, has_gzip, has_openssl,
		has_workdir; /* set by provision_hosts */
	uint64_t sent;	     /* bytes uploaded from this machine, after compression */
	bool has_gpus;
	bool outlasts_stop;	 /* processes can start after a request to stop the run; they get no
				    `env` */
	bool is_collected;	 /* all files that the program wrote there are on this machine */
	_Atomic bool is_dropped; /* the run has continued without the host */
	/* Memory limits of a remote host and of each of its processes; 0: none is known. */
	uint64_t memory_bytes, process_bytes;
	/* Run marker: the value of DSTRAIN_RUN for remote processes (unset for local processes).
	 * Borrowed; may be NULL. */
	const char *mark;
	const char *rundir;	    /* run directory ID, see rundir_id; borrowed, may be NULL */
	struct opt_texts variables; /* provision_files.variables; borrowed */
	/* The `variables` and `summary` of its environment (environment/host.py); may be NULL. */
	struct json *environment;
};

/* The inputs and outputs are those of provision_hosts. */
struct host_sessions {
	struct host_session *entries; /* [count], in host order */
	size_t count;
	const volatile int *stop; /* in: nonzero cancels opening; NULL: a signal does */
	/* in: the run may have used these hosts before. On newly connected hosts, kill leftover
	 * processes that are marked with `rundir` and the host's name. */
	bool again;
	bool binary_only; /* in: the data and the environment follow in a later call */
	bool admits;	  /* in: apply provision_files.admit */
	bool refused;	  /* out: it failed, and nothing was uploaded */
	bool joins; /* in: a single host is joining a run and can fetch files from the other hosts
		     */
};

/* Appends shell commands that set `variable` to the host's cache directory. */
void host_cache_script(const struct host *host, const char *variable, struct buf *script);
/* Shell functions for a copy of a program's directory in the cache: `is_work DIR` checks that
 * dstrain created it and that nothing is mounted in it; `remove_work DIR` removes it only then.
 * A second argument names another kind of mark. */
extern const char host_work_script[];
/* Kills remote processes that have `variable` ("NAME=value") in their environment, except those in
 * `spared`, a list of pids each followed by a space. Returns 1 if there were any. */
int host_kill(struct ssh *ssh, const char *variable, const char *spared, double timeout_s,
	      struct error *err);
/* Kills the processes that earlier starts of the run `rundir` left on a remote host. */
void host_session_kill_earlier(const struct host_session *session);
/* Starts `dstrain COMMAND` on the host. For a local host, call it from the main thread. */
int host_session_start(struct host_session *session, const char *command, struct process *out,
		       struct error *err);
/* Starts `dstrain COMMAND` in the waiting shell; false if there is none. If the command succeeds,
 * the shell prints the line "{}" and can be returned, which saves the next command a login. */
bool host_session_borrow_shell(struct host_session *session, const char *command,
			       struct process *out);
void host_session_return_shell(struct host_session *session, struct process *shell); /* zeroes it */
/* The host's `network`, or else the selected one, or "". Borrowed. */
const char *host_session_network(const struct host_session *session);
/* Starts /bin/sh on the host, with the same variables. The calling thread must outlive it. */
int host_session_shell(const struct host_session *session, struct process *out, struct error *err);
void host_session_release(struct host_session *session);

/* Removes a finished run's working directories from remote hosts (see provision_add_directory).
 * Keeps a directory in which the program added or changed files that were not collected, and logs
 * its path. Skips unreachable hosts. */
void host_sessions_tidy(const struct host_sessions *sessions, const struct workdir *workdir,
			size_t width);
/* Moves the open session of the host that has the name of out->host, if there is one. */
void host_sessions_move(struct host_sessions *from, struct host_session *out);
void host_sessions_release(struct host_sessions *sessions);

/* Sets any missing `address` of the open sessions, `width` in parallel; may block on DNS. */
void addresses_resolve(struct host_sessions *sessions, size_t width);
/* The hints of struct address_hints for host i; borrowed, "" if unknown. */
const char *addresses_dialled(const struct host_sessions *sessions, size_t i);
const char *addresses_towards(const struct host_sessions *sessions, size_t i);

#endif

/* A host during a run: its SSH session, its cache directory, the programs started there. */
#ifndef DSTRAIN_LIB_PROVISION_HOST_SESSION_H
#define DSTRAIN_LIB_PROVISION_HOST_SESSION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/system/process.h"

struct buf;
struct error;
struct host;
struct hosts;
struct provision_files;
struct workdir;
struct provision_program;
struct ssh;

struct host_session {
	const struct host *host;		 /* borrowed */
	struct ssh *ssh;			 /* NULL for a local host, like the next */
	const struct provision_program *program; /* that runs there; borrowed from its files */
	char *cache_dir;			 /* NULL for a local host */
	char *address; /* at which SSH dialled it; NULL before addresses_resolve */
	char *relayed; /* hosts that it has reached through the relay, see relay.c; may be NULL */
	/* A shell there that waits for a line of input, which it runs: this saves the first program
	 * a channel. Zeroed if the host lacked the program. */
	struct process shell;
	bool lacks_program, lacks_data, has_gzip, has_openssl,
		has_workdir; /* see provision_query */
	uint64_t sent;	     /* bytes of files from this machine, after compression */
	/* DSTRAIN_RUN in the environment of programs on remote hosts, unset in that of local ones;
	 * borrowed, may be NULL. */
	const char *mark;
	const char *rundir; /* its directory: see rundir_id; borrowed, may be NULL */
};

struct host_sessions {
	struct host_session *entries; /* [count], as the hosts */
	size_t count;
	const volatile int *stop; /* in: opening ends early once it is not 0; NULL: on a signal */
	/* in: the run may have been on these hosts before; on those that are connected anew, what
	 * it has left running is killed, as marked by `rundir` and the host's name */
	bool again;
	bool joins; /* in: the only host joins a run, whose other hosts can pass the files on */
};

/*
 * Connects to all hosts and sends missing `files`, `width` hosts at once, with progress on the log.
 * Entries that the caller has made, with a session or only with the host, are completed.
 * Returns the number of failed hosts, whose status is -1 and error filled.
 */
size_t host_sessions_open(struct host_sessions *out, const struct hosts *hosts,
			  const struct provision_files *files, size_t width, int *status,
			  struct error *errors);

/* Appends shell commands that set `variable` to the host's cache directory. */
void host_cache_script(const struct host *host, const char *variable, struct buf *script);
/* Shell functions for a copy of a program's directory in the cache: `is_work DIR` checks that
 * dstrain created it and that nothing is mounted in it; `remove_work DIR` removes it only then. */
extern const char host_work_script[];
/* Kills the programs there that have this "NAME=value" in their environment, except `spared`: pids
 * with a space after each. */
int host_kill(struct ssh *ssh, const char *variable, const char *spared, double timeout_s,
	      struct error *err);
/* Starts this program there, as `dstrain COMMAND`; on a local host only from the main thread. */
int host_session_start(struct host_session *session, const char *command, struct process *out,
		       struct error *err);
/* After the run `mark`: removes its copies of the user's directory from remote hosts (see
 * provision_add_directory). One to which the program has added or changed files stays, and the log
 * says where. Hosts that do not answer are left out. */
void host_sessions_tidy(const struct host_sessions *sessions, const struct workdir *workdir,
			size_t width);
void host_sessions_release(struct host_sessions *sessions);

#endif

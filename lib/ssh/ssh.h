/* One SSH session to a host, or srun or mpirun in its place. Nothing here ever prompts. */
#ifndef DSTRAIN_LIB_SSH_SSH_H
#define DSTRAIN_LIB_SSH_SSH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct error;
struct host;
struct process;
struct ssh;

/*
 * Resolves, connects (through proxy_jump if given), checks the host key, authenticates; all within
 * host->connect_timeout_s. `host` is borrowed until ssh_close. Errors name the host, and the
 * command that fixes the problem, if there is one.
 */
int ssh_connect(struct ssh **out, const struct host *host, struct error *err);
/* The same, but aborts as soon as *stop is not 0; so do uploads and ssh_start in this session. */
int ssh_connect_unless(struct ssh **out, const struct host *host, const volatile int *stop,
		       struct error *err);

/*
 * Runs a command to its end: a script for /bin/sh, whatever the login shell is, and therefore
 * without quotes ('), ! (but "! "), backslashes and line ends. Without a command, /bin/sh reads the
 * script from `input`, where all characters are allowed. `input` (may be NULL) goes to its stdin.
 * Fails on timeout, lost connection, or an exit status other than 0 (err then has its stderr
 * output). Output before a line of `marker` (may be NULL) is dropped: shells print banners.
 */
struct ssh_command {
	const char *command, *marker;
	const void *input;
	size_t input_length;
	double timeout_s;
	const volatile int *stop; /* aborts as soon as it is not 0; may be NULL */
	/* Optional, both or neither: a command that prints the line `ready` is left running, in
	 * *running, as if by ssh_start. *running is zeroed if it ends instead, which it has to do
	 * without an end of its input. */
	const char *ready;
	struct process *running;
};
int ssh_run(struct ssh *ssh, const struct ssh_command *command, struct buf *output,
	    struct error *err);

/* Sends a local file to `remote_path` (absolute, without quotes) through a temporary file beside
 * it, mode 0700 or 0600. Called back with the bytes sent so far; may be NULL. */
struct ssh_upload {
	const char *local_path, *remote_path;
	const struct buf *content; /* sent in place of the file; may be NULL */
	uint64_t unpacked;	   /* the content is a gzip file of as many bytes; 0: it is not */
	int executable;
	void (*progress)(void *arg, uint64_t sent, uint64_t size);
	void *arg;
};
int ssh_upload(struct ssh *ssh, const struct ssh_upload *upload, struct error *err);

/*
 * Starts a command, as for ssh_run and not NULL, whose streams stay open, served by the session's
 * thread. Any number per session, and from any thread; ssh_run and ssh_upload work meanwhile too.
 * Signals are not forwarded: SIGKILL closes the channel, any other closes the program's stdin. The
 * process may be released before or after ssh_close. All of out and err must be read before it
 * counts as ended.
 */
int ssh_start(struct ssh *ssh, const char *command, struct process *out, struct error *err);

/* True if the server answers a new connection. After a network outage this notices its return
 * sooner than the old connection does. Blocks for a second at most. */
bool ssh_answers(struct ssh *ssh);

/* The numeric address that was dialled; "" if it is unknown or behind a jump host. Caller frees. */
char *ssh_server_address(struct ssh *ssh);
double ssh_round_trip(const struct ssh *ssh); /* seconds to the next hop; 0: unknown */
bool ssh_is_builtin(const struct ssh *ssh);   /* libssh2 connects, not another program */

void ssh_close(struct ssh *ssh); /* ends all commands; may be NULL */

#endif

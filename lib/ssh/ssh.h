/* An SSH session to a host, or its srun or mpirun equivalent. Never prompts the user. */
#ifndef DSTRAIN_LIB_SSH_SSH_H
#define DSTRAIN_LIB_SSH_SSH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct error;
struct host;
struct hosts;
struct process;
struct ssh;
struct ssh_proxy;

/*
 * Resolves, connects (through proxy_jump if given), checks the host key, authenticates; all within
 * host->connect_timeout_s. `host` is borrowed until ssh_close. Errors name the host, and the
 * command that fixes the problem, if there is one.
 */
int ssh_connect(struct ssh **out, const struct host *host, struct error *err);
/* Like ssh_connect, but aborts when *stop is nonzero, as do this session's uploads and ssh_start.
 */
int ssh_connect_unless(struct ssh **out, const struct host *host, const volatile int *stop,
		       struct error *err);
/* Like ssh_connect_unless, with the SSH configuration as it is now, so that a new address works and
 * a revoked key is refused. */
int ssh_connect_anew(struct ssh **out, const struct host *host, const volatile int *stop,
		     struct error *err);
/* The settings of a session, for a further connection to the same machine; valid until ssh_close.
 */
const struct host *ssh_host(const struct ssh *ssh);

struct ssh *ssh_through(const struct host *host, const struct ssh_proxy *proxy);

enum { SSH_INPUT_S = 30 }; /* longest wait of a shell for its script */

/*
 * Runs a command to completion with /bin/sh, regardless of the login shell. The command must not
 * contain single quotes, "!" (except "! "), backslashes or newlines. `input` (may be NULL) is sent
 * to its stdin. Without a command, /bin/sh reads a script from `input`, which may contain any
 * character. Fails on a timeout, a lost connection, or a nonzero exit status, with stderr in err.
 * Output before the line `marker` (may be NULL) is dropped, because shells print banners.
 */
struct ssh_command {
	const char *command, *marker;
	const struct buf *input;
	double timeout_s;
	const volatile int *stop; /* aborts when nonzero; may be NULL */
	/* Optional, both or neither. A command that prints the line `ready` is left running in
	 * *running, as with ssh_start. If it exits instead, which it must do without waiting for
	 * EOF on stdin, *running is zeroed. */
	const char *ready;
	struct process *running;
};
int ssh_run(struct ssh *ssh, const struct ssh_command *command, struct buf *output,
	    struct error *err);

/* Uploads a local file to `remote_path` (absolute, without quotes) through a temporary file in the
 * same directory, with mode 0700 or 0600. `progress` (may be NULL) receives the bytes sent so far.
 */
struct ssh_upload {
	const char *local_path, *remote_path;
	const struct buf *content; /* sent instead of the file; may be NULL */
	uint64_t unpacked;	   /* uncompressed size if the content is gzipped; otherwise 0 */
	int executable;
	void (*progress)(void *arg, uint64_t sent, uint64_t size);
	void *arg;
};
int ssh_upload(struct ssh *ssh, const struct ssh_upload *upload, struct error *err);

/*
 * Starts a command (not NULL; restricted as for ssh_run) whose streams stay open and are served by
 * the session's thread. Any thread may start any number of commands, concurrently with ssh_run and
 * ssh_upload. Signals are not forwarded: SIGKILL closes the channel, and other signals close the
 * command's stdin. The process may be released before or after ssh_close. It counts as exited only
 * once its stdout and stderr have been drained.
 */
int ssh_start(struct ssh *ssh, const char *command, struct process *out, struct error *err);
/* Like ssh_start, with its own limits, so it also works after a request to stop the run. */
int ssh_start_until(struct ssh *ssh, const char *command, double deadline, struct process *out,
		    struct error *err);

/* True if the server accepts a new connection, which detects the end of a network outage sooner
 * than the existing connection does. Blocks for at most a second. */
bool ssh_is_reachable(struct ssh *ssh);

/* Returns the server's IP address; "" if it is unknown or behind a jump host. Caller frees. */
char *ssh_server_address(struct ssh *ssh);
double ssh_round_trip(const struct ssh *ssh); /* seconds to the next hop; 0: unknown */
bool ssh_is_builtin(const struct ssh *ssh);   /* the client is libssh2 */
bool ssh_is_batch(const struct ssh *ssh);     /* it is srun or mpirun */

/* For work that outlives the terminal: warns if a host has no usable key but in a forwarded agent.
 */
void ssh_warn_forwarded(const struct hosts *hosts);
bool ssh_has_shell(const struct ssh *ssh); /* false for ssh_through */

struct ssh *ssh_hold(struct ssh *ssh); /* keeps it open until one more ssh_close */
void ssh_close(struct ssh *ssh);       /* ends all commands; may be NULL */

#endif

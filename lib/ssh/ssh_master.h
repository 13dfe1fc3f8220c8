/* A multiplexed connection through the user's OpenSSH client, which supports what libssh2 does not:
 * certificates, security keys, Kerberos, proxy commands and newer features. */
#ifndef DSTRAIN_LIB_SSH_SSH_MASTER_H
#define DSTRAIN_LIB_SSH_SSH_MASTER_H

#include <stdbool.h>

#include "lib/ssh/ssh_session.h"

struct error;
struct host;
struct process;
struct ssh_master;

/* Connects and logs in; `host` is borrowed for the call. Errors quote ssh's output. All these
 * functions are thread-safe. */
int ssh_master_open(struct ssh_master **out, const struct host *host, struct ssh_wait until,
		    struct error *err);
/* Like ssh_start_by. Returns -1 and sets *refused at the usual server limit of concurrent commands.
 * If this server's limit (MaxSessions) is lower, ssh opens additional connections by itself. */
int ssh_master_start(struct ssh_master *master, const char *command, struct process *out,
		     bool *refused, struct error *err);
/* False if the connection is lost. If the server closed it when a command exited, each later
 * command uses a separate connection. */
bool ssh_master_serves(struct ssh_master *master);
void ssh_master_close(struct ssh_master *master); /* ends all commands; may be NULL */

#endif

/* Sessions to jump hosts, each shared by all hosts behind it. Servers limit concurrent logins, but
 * not the connections forwarded through one session. */
#ifndef DSTRAIN_LIB_SSH_SSH_JUMP_H
#define DSTRAIN_LIB_SSH_SSH_JUMP_H

#include "lib/ssh/ssh_session.h"

struct error;
struct host;
struct ssh_jump;

/* Shares the session to the last jump host in host->proxy_jump, first connecting through the
 * earlier jump hosts if needed. All these functions are thread-safe. */
int ssh_jump_open(struct ssh_jump **out, const struct host *host, struct ssh_opening *opening,
		  struct error *err);
struct ssh *ssh_jump_session(const struct ssh_jump *jump);
void ssh_jump_drop(struct ssh_jump *jump); /* the last user closes it; may be NULL */

#endif

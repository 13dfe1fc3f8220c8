/* Builds the OpenSSH command line for a host. */
#ifndef DSTRAIN_LIB_SSH_SSH_ARGUMENTS_H
#define DSTRAIN_LIB_SSH_SSH_ARGUMENTS_H

#include <stddef.h>

struct error;
struct host;
struct opt_texts;

/* Adds the host's settings as options, which override the user's configuration. Settings that ssh
 * only reads from files, such as a pinned key, are written to `directory`. */
int ssh_arguments_host(struct opt_texts *arguments, const struct host *host, const char *directory,
		       struct error *err);

#endif

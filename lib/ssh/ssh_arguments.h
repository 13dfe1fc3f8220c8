/* Builds the OpenSSH command line for a host. */
#ifndef DSTRAIN_LIB_SSH_SSH_ARGUMENTS_H
#define DSTRAIN_LIB_SSH_SSH_ARGUMENTS_H

#include <stddef.h>

struct error;
struct host;

/* Zeroed is valid and empty. The strings are owned, and the array is NULL-terminated. */
struct ssh_arguments {
	char **texts;
	size_t count;
};

void ssh_arguments_add(struct ssh_arguments *arguments, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Adds the host's settings as options, which override the user's configuration. Settings that ssh
 * only reads from files, such as a pinned key, are written to `directory`. */
int ssh_arguments_host(struct ssh_arguments *arguments, const struct host *host,
		       const char *directory, struct error *err);
void ssh_arguments_release(struct ssh_arguments *arguments);

#endif

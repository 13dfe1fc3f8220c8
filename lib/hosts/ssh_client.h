/* Queries the user's OpenSSH client for a host's settings. */
#ifndef DSTRAIN_LIB_HOSTS_SSH_CLIENT_H
#define DSTRAIN_LIB_HOSTS_SSH_CLIENT_H

#include <stdbool.h>

struct error;
struct settings;
struct ssh_given;
struct ssh_lines;

/* Returns the path of ssh in PATH; the caller frees. NULL if ssh is not installed, or if the user
 * has no passwd entry (common in containers), in which case ssh refuses to run. */
char *ssh_client_path(void);
bool ssh_client_exists(void);

/*
 * Adds the settings that `ssh -G` prints, for ssh_config_finish. `ssh` is the path of the program.
 * This runs the user's `Match exec` commands. On failure, err contains ssh's messages. Thread-safe.
 */
int ssh_client_query(struct settings *out, const char *ssh, const struct ssh_lines *lines,
		     const struct ssh_given *given, struct error *err);

#endif

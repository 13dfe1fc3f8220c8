/* Identifies a machine by its SSH host keys, without connecting to it. */
#ifndef DSTRAIN_LIB_SSH_SSH_KNOWN_H
#define DSTRAIN_LIB_SSH_SSH_KNOWN_H

struct host;

/* Returns the pinned key, or the keys and certificate authorities in known_hosts, against which
 * either client checks a remote host. Returns NULL if they do not identify one machine: they are
 * unknown, unchecked, or of the same type. Caller frees. */
char *ssh_known_identity(const struct host *host);

#endif

/* Inspects the user's SSH key files. */
#ifndef DSTRAIN_LIB_SSH_SSH_KEY_H
#define DSTRAIN_LIB_SSH_SSH_KEY_H

#include <stdbool.h>

enum ssh_key_state {
	SSH_KEY_USABLE,
	SSH_KEY_MISSING,
	SSH_KEY_UNREADABLE,
	SSH_KEY_ENCRYPTED,
	SSH_KEY_PUBLIC, /* a public key; the agent may have the private key */
};

/* Zeroed is valid. */
struct ssh_key {
	char *path; /* "~" expanded */
	enum ssh_key_state state;
	bool rsa;
	char *public; /* public key, as in a .pub file: "AAAA..."; NULL: unknown */
};

void ssh_key_read(struct ssh_key *out, const char *path);

#endif

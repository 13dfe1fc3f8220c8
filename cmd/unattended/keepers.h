/* The coordinator's connections to the keepers of its hosts (keeper.c). */
#ifndef DSTRAIN_CMD_UNATTENDED_KEEPERS_H
#define DSTRAIN_CMD_UNATTENDED_KEEPERS_H

#include <stdbool.h>

#include "lib/system/digest.h"

struct error;
struct host_session;
struct json;
struct keepers;

#define KEEPERS_ABSENT "the host is not connected"

/* Derives the token with which a keeper proves that it is on that host. */
void keepers_token(char token[DIGEST_HEX], const char *secret, const char *host);
/* Accepts keepers on `listener` until the process ends, and borrows the invitation as long. That
 * has the `key`, the `secret`, `patience_s` and the `targets` to dial. Returns NULL on failure. */
struct keepers *keepers_new(int listener, const struct json *invitation, struct error *err);
bool keepers_reach(void *keepers, const char *host); /* may take a second */
/* Opens a session that starts services through the host's keeper; see provision_files.open. */
int keepers_open(void *keepers, struct host_session *session, struct error *err);

#endif

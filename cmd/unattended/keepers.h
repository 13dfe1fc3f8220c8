/* The coordinator's connections to the keepers of its hosts (keeper.c). */
#ifndef DSTRAIN_CMD_UNATTENDED_KEEPERS_H
#define DSTRAIN_CMD_UNATTENDED_KEEPERS_H

#include <stddef.h>

#include "lib/system/digest.h"

struct error;
struct hosts;
struct json;
struct keepers;

/* Derives the token with which the keeper of host i proves that it is that host. */
void keepers_token(char token[DIGEST_HEX], const char *secret, size_t i);
/* Accepts keepers on `listener` until the process ends, and borrows both other arguments as long.
 * `request` has the `key`, the `secret` and `patience_s`. Returns NULL on failure. */
struct keepers *keepers_new(int listener, const struct hosts *hosts, const struct json *request,
			    struct error *err);
/* Returns a session that starts commands through the keeper of host i. Close it with ssh_close. */
struct ssh *keepers_session(struct keepers *keepers, size_t i);

#endif

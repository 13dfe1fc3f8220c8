/* The coordinator's connections to the keepers of its hosts (keeper.c). */
#ifndef DSTRAIN_CMD_UNATTENDED_KEEPERS_H
#define DSTRAIN_CMD_UNATTENDED_KEEPERS_H

#include <stddef.h>

struct error;
struct hosts;
struct json;
struct keepers;

/* Accepts keepers on `listener` until the process ends, and borrows `hosts` as long. `request` has
 * the `key` and `patience_s`. Returns NULL on failure. */
struct keepers *keepers_new(int listener, const struct hosts *hosts, const struct json *request,
			    struct error *err);
/* Returns a session that starts commands through the keeper of host i. Close it with ssh_close. */
struct ssh *keepers_session(struct keepers *keepers, size_t i);

#endif

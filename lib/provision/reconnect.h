/* Reconnects to a lost host in the background and uploads its missing files, so that the host can
 * rejoin a run quickly. */
#ifndef DSTRAIN_LIB_PROVISION_RECONNECT_H
#define DSTRAIN_LIB_PROVISION_RECONNECT_H

#include <stdbool.h>

struct error;
struct host;
struct provision_files;
struct reconnect;

/* Starts after `wait_s` seconds. Borrows the host and the files. Returns NULL on failure. */
struct reconnect *reconnect_new(const struct host *host, const struct provision_files *files,
				double wait_s, struct error *err);
/* True once the host is ready to start workers. */
bool reconnect_done(const struct reconnect *reconnect);
/* The error of the last attempt; false if there is none yet. */
bool reconnect_error(struct reconnect *reconnect, struct error *err);
/* True if the last attempt found the host in use by its owner. */
bool reconnect_owned(const struct reconnect *reconnect);
void reconnect_free(struct reconnect *reconnect); /* cancels the attempt; may be NULL */

#endif

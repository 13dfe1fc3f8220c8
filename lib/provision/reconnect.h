/* Connects to a lost host in the background until it answers, and sends it the files that it lacks,
 * so that it can join a run quickly. */
#ifndef DSTRAIN_LIB_PROVISION_RECONNECT_H
#define DSTRAIN_LIB_PROVISION_RECONNECT_H

#include <stdbool.h>

struct error;
struct host;
struct provision_files;
struct reconnect;

/* Begins after `wait_s` seconds. Borrows the host and the files; NULL: err has the reason. */
struct reconnect *reconnect_new(const struct host *host, const struct provision_files *files,
				double wait_s, struct error *err);
/* True once the host is ready to start workers. */
bool reconnect_done(const struct reconnect *reconnect);
/* The error of the last attempt; false if there is none yet. */
bool reconnect_error(struct reconnect *reconnect, struct error *err);
/* True if the last attempt found that the host's owner needs it. */
bool reconnect_owned(const struct reconnect *reconnect);
void reconnect_free(struct reconnect *reconnect); /* ends it soon; may be NULL */

#endif

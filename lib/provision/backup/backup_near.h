/* Passes the objects of a backup between hosts, as uploads do. */
#ifndef DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_NEAR_H
#define DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_NEAR_H

#include <stddef.h>

struct backup;
struct error;
struct host_sessions;
struct output_files;

/* Copies a generation's files that only one host has to a second one, and returns 1; 0 if there are
 * none. Call it with the backup's lock, which it releases during transfers. */
int backup_copy_near(struct backup *backup, struct output_files *files, struct error *err);
/* After backup_seat: puts wanted[i], files of backup_newest, into the store of session i. They come
 * from other hosts if possible. Returns the number of failures, as provision_hosts does. */
size_t backup_supply(struct backup *backup, const struct host_sessions *sessions,
		     const struct output_files *wanted, int *status, struct error *errors);

#endif

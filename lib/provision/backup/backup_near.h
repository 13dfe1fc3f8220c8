/* Passes the objects of a backup between hosts, as uploads do. It also implements backup_supply. */
#ifndef DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_NEAR_H
#define DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_NEAR_H

struct backup;
struct error;
struct output_files;

/* Copies a generation's files that only one host has to a second one, and returns 1; 0 if there are
 * none. Call it with the backup's lock, which it releases during transfers. */
int backup_copy_near(struct backup *backup, struct output_files *files, struct error *err);

#endif

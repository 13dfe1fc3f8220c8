/* Brings the objects of a backup to this machine. Call both functions with the backup's lock, which
 * they release during transfers. */
#ifndef DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_HOME_H
#define DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_HOME_H

struct backup;
struct error;
struct output_files;

/* Puts the objects into this machine's store. */
int backup_fetch(struct backup *backup, const struct output_files *files, struct error *err);
/* Takes the next step for a generation's available files, and returns 1; 0 if none is left. */
int backup_copy_home(struct backup *backup, struct output_files *files, struct error *err);

#endif

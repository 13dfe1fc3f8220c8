/* Finds out where the files of a backup are, and which generations are safe or obsolete. */
#ifndef DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_SURVEY_H
#define DSTRAIN_LIB_PROVISION_BACKUP_BACKUP_SURVEY_H

#include "lib/provision/backup/backup_state.h"
#include "lib/provision/connection/output_client.h"

struct output_client backup_client(struct backup *backup, const struct backup_host *host);
/* Lists all stores, unless that is recent. Then removes obsolete generations with their objects,
 * and records the result. Call it without the lock. */
void backup_survey(struct backup *backup);

/* The caller of these holds the lock. */
void backup_assess(struct backup *backup, uint64_t newest); /* the generations up to that number */
bool backup_host_has(const struct backup_host *host, const struct output_file *file);
/* Returns the number of hosts that have a file, and the last of them in *last (may be NULL). */
size_t backup_holders(const struct backup *backup, const struct output_file *file, size_t *last);
bool backup_can_get(const struct backup *backup, const struct output_file *file);
/* Returns the whole generation with this number, or else the newest whole one; NULL: none. */
struct generation *backup_whole(const struct backup *backup, uint64_t number);
/* Copies a generation's available files. Flags those that are committed here as SHARES. */
struct output_files backup_available(const struct backup *backup,
				     const struct generation *generation);
void backup_condemn(struct backup *backup, const struct output_files *files); /* as garbage */
/* Describes how old the safe copy is, and why. */
void backup_explain(const struct backup *backup, struct error *out);
void backup_publish(const struct backup *backup); /* for `dstrain status` */

#endif

/* The hosts in the record of a handover (RUNDIR_UNATTENDED), which has none of their SSH settings.
 */
#ifndef DSTRAIN_CMD_UNATTENDED_RECORD_H
#define DSTRAIN_CMD_UNATTENDED_RECORD_H

#include "lib/base/json.h"
#include "lib/hosts/hosts.h"

struct json *record_add_host(struct json *list, const struct host *host); /* returns the entry */
struct hosts record_hosts(const struct json *list); /* the caller releases them */
/* Records the `ranks` and `members` of a resize. Former hosts stay, as they must be cleaned up. */
void record_resize(const char *run_dir, const struct json *request);
/*
 * Returns the number of voting hosts that `reach` finds, minus that of the others. Unless it
 * reaches its copy or is followed, a coordinator trains only with a positive margin. It is replaced
 * from its copy only with a margin of zero or more. So only one side of a partition trains.
 */
long record_margin(const struct json *record, bool (*reach)(void *arg, const char *host),
		   void *arg);

#endif

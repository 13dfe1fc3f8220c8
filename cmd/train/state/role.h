/* The roles in which a process drives a run; see cmd/unattended/services.h. Shared code tests a
 * property of the role. */
#ifndef DSTRAIN_CMD_TRAIN_STATE_ROLE_H
#define DSTRAIN_CMD_TRAIN_STATE_ROLE_H

#include <stdbool.h>

enum role_kind { ROLE_ATTENDED, ROLE_HANDING_OVER, ROLE_COORDINATING };

struct role {
	bool records;	       /* writes the run's definition, and this machine's list and caches */
	bool reports;	       /* reports the start, a loss and the end to the user */
	bool has_logins;       /* can reach new hosts and orphaned workers over SSH */
	bool receives_plan;    /* of the first attempt, from another machine */
	bool reuses_workers;   /* of the previous attempt, with their weights */
	bool uses_stores;      /* on the hosts, for large checkpoints */
	bool drops_hosts;      /* lets --auto change plan.hosts */
	bool yields_to_owners; /* stops a fixed run if an owner needs a host */
};

extern const struct role roles[]; /* by enum role_kind */

#endif

/* Reads the network of `dstrain plan`. */
#ifndef DSTRAIN_CMD_PLAN_PLAN_LINKS_H
#define DSTRAIN_CMD_PLAN_PLAN_LINKS_H

#include <stddef.h>

struct job_flags;
struct links;

/* Reads --links for the hosts of --hosts, and sets the number of ranks on each. `rtt` may be NULL.
 * Logs failures and returns the exit status. The caller releases both outputs in either case. */
int plan_links_read(struct links *links, size_t **slots, const struct job_flags *flags,
		    const char *rtt);

#endif

/* Hands a run over to a coordinator on one of its hosts; see services.h. */
#ifndef DSTRAIN_CMD_UNATTENDED_HANDOVER_H
#define DSTRAIN_CMD_UNATTENDED_HANDOVER_H

#include "lib/system/digest.h"

struct host;
struct json;
struct provision_files;
struct train;
struct train_flags;

/* Makes the run unattended if the flags say so, or if the run in `run_dir` (may be NULL) was. The
 * flags are completed, and must be those of `train`. */
void handover_enable(struct train *train, struct train_flags *flags, const char *run_dir);

/* Lets a host join a run that was handed over. All borrowed. */
struct handover_join {
	const struct train *train;
	const struct json *record;
	const struct json *invitation; /* see keepers_new */
	const volatile int *stop;
};

/* Provisions the host, and starts its keeper. */
int handover_join(const struct handover_join *join, const struct host *host, struct error *err);
/* Digests the files that the hosts receive. The record has the result as `files`. */
void handover_digest(char out[DIGEST_HEX], const struct provision_files *files);

#endif

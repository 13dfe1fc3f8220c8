/* The orchestrator's connection to the service `outputs` on one host, and what it knows of the
 * host's output files. */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_HOST_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_HOST_H

#include "lib/base/error.h"
#include "lib/provision/connection/output_client.h"
#include "lib/provision/outputs/output_flags.h"
#include "lib/provision/outputs/output_watch.h"

struct backup;

struct output_host {
	char *name;
	struct output_files known; /* its files as of the last round */
	bool writes;		   /* parts of checkpoints */
	bool is_frozen;		   /* the last generation has all that the program left there */

	/* While the host takes part in the run. */
	struct host_session *session; /* borrowed; NULL: it does not */
	char *root, *aside, *store;   /* of the client */
	struct output_client client;
	struct output_files seen; /* as the running agent has reported them */
	uint64_t outside_limit;	  /* bytes of models from elsewhere that the next listing adds */

	/* During a round. */
	struct output_files listed;
	bool is_intact; /* the directory has not been removed */
	bool failed;
	struct error error; /* valid if `failed` */
};

/* Without patterns, tells the program's files on this machine from the user's. */
struct output_local {
	uint64_t since_ns, until_ns; /* when the program ran here, by the file system's clock */
	bool (*is_users)(const void *arg, const char *name); /* whatever its time */
	const void *arg;
};

/* The hosts of one start of the program. */
struct output_round {
	struct backup *backup;
	const char *run_dir;
	const struct opt_texts *patterns, *command;
	uint64_t limit; /* bytes; nonzero if and only if there are no patterns */
	bool exempts;	/* the run is of 0.5.0, where no limit applied to the newest models */
	struct output_local local;
	size_t width;		   /* hosts served in parallel */
	struct output_host *hosts; /* [count], in rank order; those without a session are skipped */
	size_t count;
	bool complete;	    /* the program has ended, and all its files have been frozen */
	bool only_collects; /* the program has completed, but its files have not all arrived */
	bool is_first;	    /* it is watched, and none of its saves has been seen to end */
	bool is_restart;    /* an earlier start may have left versions in outputs.hosts/ */
	bool shares;	    /* its ranks fetch the files that they open from each other */

	/* While the program runs. */
	struct output_watch watch;
	uint64_t step; /* the last that it has reported */
	bool is_due;   /* logs are frozen even without a new save */
};

/* Fills in `listed`. The formats of files from before `since_ns` are not checked. */
int output_host_list(struct output_host *host, const struct output_files *copies, bool runs,
		     uint64_t since_ns, struct error *err);
/* Freezes the WANTED files, and sets their digests. Those that have changed become DEFERRED too. */
int output_host_freeze(struct output_host *host, struct error *err);
/* Warns about files that the program has written outside its directory on a remote host. The words
 * of its command may name such places. */
void output_host_warn_outside(const struct output_host *host, const struct opt_texts *command);
bool output_host_has(const struct output_host *host, uint32_t flag); /* on a `known` file */
void output_host_close(struct output_host *host);		     /* ends the agent */
void output_host_unseat(struct output_host *host);		     /* and forgets the session */
void output_host_release(struct output_host *host);

struct output_host *output_round_add(struct output_round *round, char *name); /* takes `name` */
void output_round_save(const struct output_round *round); /* in the run directory */
void output_round_load(struct output_round *round); /* a damaged record leaves it without hosts */
void output_round_release(struct output_round *round); /* only its hosts and its watch */

#endif

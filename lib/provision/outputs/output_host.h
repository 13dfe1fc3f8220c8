/* The orchestrator's connection to the service `outputs` on one host, and what it knows of the
 * host's output files. */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_HOST_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_HOST_H

#include "lib/base/error.h"
#include "lib/protocol/output_stream.h"
#include "lib/system/process.h"

struct host_session;
struct ssh;

/* Flags in addition to enum output_flag. They are stored in the run directory. */
enum {
	OUTPUT_WRITTEN = 1 << 8,   /* the program wrote it on this host since it last started */
	OUTPUT_OVERRULED = 1 << 9, /* an earlier host wrote it too */
	OUTPUT_WANTED = 1 << 10,   /* it is fetched in this round */
	OUTPUT_DOUBTFUL = 1 << 11, /* it may be half-written */
	OUTPUT_DEFERRED = 1 << 12, /* it has changed, but is left for a later round */
	OUTPUT_LEFT = 1 << 13,	   /* it stays on the host, because it exceeds the limit */
	OUTPUT_TWIN = 1 << 14,	   /* it is overruled, and stays because it may be a duplicate */
};

struct output_host {
	char *name;
	struct output_files known; /* its files as of the last round */

	/* While the host takes part in the run. */
	struct host_session *session; /* borrowed; NULL: it does not */
	struct ssh *own;	      /* a second connection; may be NULL */
	char *root;		      /* the program's directory */
	const volatile int *stop;     /* cancels the round when nonzero */
	unsigned number;

	/* During a round. */
	bool program_runs;
	uint64_t since_ns; /* the formats of older files are not checked */
	struct process process;
	struct output_stream stream;
	struct output_files listed;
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
	const char *run_dir;
	const struct opt_texts *patterns;
	uint64_t limit; /* bytes; nonzero if and only if there are no patterns */
	struct output_local local;
	size_t width;		   /* hosts served in parallel */
	struct output_host *hosts; /* [count], in rank order; those without a session are skipped */
	size_t count;
	bool complete; /* the program has ended, and all its files have been collected */
};

/* Starts the agent. On a local host, the calling thread must outlive it. */
int output_host_start(struct output_host *host, struct error *err);
/* Fills in `listed`. The agent will move files out of the way into the subdirectory `aside`. */
int output_host_list(struct output_host *host, const struct opt_texts *patterns, const char *aside,
		     const struct output_files *copies, struct error *err);
/* Fetches the WANTED files into the run directory, and replaces the copies there only after all
 * have arrived. Files that the host could not send become DEFERRED, and the result is then 1, with
 * the reason in `err`. */
int output_host_fetch(struct output_host *host, const char *run_dir, struct error *err);
/* Has the host move the files `aside` out of the way, then sends it `files` from `home`. */
int output_host_restore(struct output_host *host, const struct output_files *aside,
			const char *home, const struct output_files *files, struct error *err);
/* Warns about files that the program has written outside its directory on a remote host. The words
 * of its command may name such places. */
void output_host_warn_outside(const struct output_host *host, const struct opt_texts *command);
bool output_host_has(const struct output_host *host, uint32_t flag); /* on a `known` file */
void output_host_end_round(struct output_host *host);
void output_host_release(struct output_host *host);

#endif

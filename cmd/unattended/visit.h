/* The starting machine's access to the stores on a host (store.h), over SSH. */
#ifndef DSTRAIN_CMD_UNATTENDED_VISIT_H
#define DSTRAIN_CMD_UNATTENDED_VISIT_H

#include "cmd/unattended/mirror.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"

/* Zeroed is valid. */
struct visit {
	struct hosts own; /* the host, if it had to be looked up by its name */
	struct host_session session;
	struct buf stores; /* a line "ID.N NAME" for each */

	/* Set by visit_start. */
	char *store;
	struct process agent;
	struct mirror mirror;

	/* Set by visit_pull. */
	bool is_live;  /* the run may still be training */
	double idle_s; /* see store_idle */
};

/* Reads all hosts of a run, including spare and removed ones. The caller releases them. */
struct hosts visit_hosts(const char *run_dir);
const struct host *visit_host_named(const struct hosts *hosts, const char *name); /* or NULL */
/* Connects to the host of that name in `hosts`, or else as SSH knows it, and lists its stores.
 * `hosts` is borrowed until visit_end. A signal interrupts this. */
int visit_begin(struct visit *visit, const struct hosts *hosts, const char *name,
		struct error *err);
/* Returns the line in `stores` of the run with this ID or name, or NULL with the reason. */
const char *visit_find(const struct visit *visit, const char *word, struct error *err);
/* Starts to mirror the store of that line to `root`. The caller may then set mirror.stream.waits.
 */
int visit_start(struct visit *visit, const char *line, const char *root, struct error *err);
/* Starts an agent for that store. */
int visit_serve(const struct visit *visit, const char *service, struct process *out,
		struct error *err);
/* Sends a request to the coordinator of `record`. Returns its reply, or NULL. Caller frees. */
struct json *visit_ask(const struct hosts *hosts, const struct json *record,
		       const struct json *request, struct error *err);
/* Runs a round; returns as mirror_receive does. */
int visit_pull(struct visit *visit, struct error *err);
/* For output_stream.waits, with a struct ssh: fails on a signal or if the host is unreachable. */
int visit_wait(void *ssh, double seconds, struct error *err);
void visit_end(struct visit *visit);

/* The store from which a run was collected. A partial copy has no result. */
enum visit_source { VISIT_COORDINATOR, VISIT_COPY, VISIT_PARTIAL_COPY };

/* Only the machine that removes the stores may continue the run. */
enum visit_owner {
	VISIT_FOREIGN,	/* the source was not removed by this machine */
	VISIT_DOUBTFUL, /* the copy was gone, so another machine may have continued from it */
	VISIT_OURS
};

/* Removes the processes, stores and working directories of an attempt from its reachable hosts, but
 * not a store that may be newer than the source. `ending` may be NULL. */
enum visit_owner visit_clean_up(const struct hosts *hosts, const char *run_dir,
				const struct json *record, const struct json *ending,
				enum visit_source source);

#endif

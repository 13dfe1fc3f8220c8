/* Obtains the links between the hosts of an attempt: from a file, the cache or a probe. */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_ACQUIRE_H
#define DSTRAIN_CMD_TRAIN_PLAN_ACQUIRE_H

#include "cmd/planning/network.h"
#include "lib/orchestrator/supervise.h"

struct host_sessions;
struct job_load;
struct provision_files;
struct train_flags;
struct train_plan;

/* All pointers are borrowed. */
struct acquire_env {
	struct network_env network;
	struct job_load *load;	       /* receives the outline of a script that is timed */
	struct provision_files *files; /* receives the links for the upload */
	const struct train_flags *flags;
	struct control_server *server;
	const struct supervise_elastic *elastic; /* NULL: a fixed run */
	struct host_sessions *sessions;		 /* from launch_provision */
	struct buf *report;			 /* receives the details of a failure */
	uint64_t start_step;
	bool small_data; /* as in struct workload_env */
	bool begun;	 /* an earlier attempt has trained */
};

/* Finds the links that the plan or a large upload needs. The planner has set plan->source, and has
 * read a file of links. Returns DONE if training can follow; otherwise `err` has the reason. */
enum supervise_end network_acquire(struct train_plan *plan, const struct acquire_env *env,
				   struct error *err);
/* Avoids the probe of the links if possible: reuses a measurement, or gives up an optional plan
 * that would not repay it. Returns true if so. Contacts no host. */
bool network_reuse(struct train_plan *plan, const struct acquire_env *env);

#endif

/* A worker's datasets. Data that is expensive to parse is parsed by one worker per host, and mapped
 * by the others. */
#ifndef DSTRAIN_RUNTIME_WORKER_HOST_DATA_H
#define DSTRAIN_RUNTIME_WORKER_HOST_DATA_H

#include "runtime/data/core/data.h"
#include "runtime/data/table/table_join.h"
#include "runtime/job/census.h"

struct control_plan;
struct error;
struct file_watch;
struct job;

/* Zeroed is valid and empty. */
struct host_data {
	struct dataset train, test;
	struct json *schema;	  /* from the plan; the job borrows it */
	struct census_inputs own; /* only with data.where: hosts */
	struct pooled *pooled;
	struct table_join join;
	struct file_watch *inputs; /* watches original files; cached copies cannot change */
};

/* Returns this host's name in the run. May block, so only data that depends on the host calls it.
 */
typedef const char *host_data_name(void *arg);

/* Loads both splits, and checks that the files match those that the run recorded. Blocks until the
 * host's workers have them. The error is ERROR_PEER if another worker reports the cause. */
int host_data_load(struct host_data *data, const struct control_plan *plan, struct job *job,
		   host_data_name *name, void *arg, struct error *err);
void host_data_release(struct host_data *data);

#endif

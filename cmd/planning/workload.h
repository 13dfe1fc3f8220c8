/* Describes a job on a network to the planners: its bytes, buckets, codec, compute times and steps.
 */
#ifndef DSTRAIN_CMD_PLANNING_WORKLOAD_H
#define DSTRAIN_CMD_PLANNING_WORKLOAD_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/plan/choice_search.h"
#include "lib/plan/plan.h"

struct fault_params;
struct job;
struct job_load;
struct model;

/* All pointers are borrowed. */
struct workload_env {
	struct job_load *load;
	const struct links *links;
	const int *host_of; /* [world] */
	int world;
	const struct fault_params *faults; /* of these ranks */
	size_t ranks_here;		   /* that share the CPUs of this machine */
	bool is_part;			   /* the ranks are the replicas of one part of the model */
	bool small_data;		   /* reading the samples does not delay the start */
};

struct workload {
	struct workload_env env;
	const struct job *job;	  /* NULL: no model has been described */
	struct model *model;	  /* outline of the parameters that the ranks exchange; owned */
	struct plan_env plan;	  /* its compute time is NAN until someone sets it */
	struct choice_env choice; /* without compute times */
};

/* Returns a workload that has only the network. */
struct workload workload_new(const struct workload_env *env);
/* Describes the recipe's job with `model`, of which it takes ownership. */
void workload_describe(struct workload *workload, struct model *model);
/* Describes `job`, a variant of the recipe's, if the model is known without delay. Returns false
 * otherwise. */
bool workload_outline(struct workload *workload, const struct job *job);
size_t workload_samples(const struct workload *workload); /* of a rank in one step, at most */

void workload_time_codec(struct workload *workload); /* on this machine */
/* Adds the injected delays to the compute time of `plan`, a copy of workload->plan or itself. */
void workload_add_faults(const struct workload *workload, struct plan_env *plan);
/* Returns the mean compute time of each rank with the injected delays, if a step takes `step_s`
 * without them (NAN: the times of the links). Caller frees. */
double *workload_rank_seconds(const struct workload *workload, double step_s);
/* Frees the model. The inputs of the planners stay valid. */
void workload_release(struct workload *workload);

#endif

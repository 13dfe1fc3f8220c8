/* The dependence of a job's compression schemes on its ranks and links. */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_NETWORK_H
#define DSTRAIN_RUNTIME_JOB_JOB_NETWORK_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/compress/core/network.h"

struct buf;
struct error;
struct job;
struct part;
struct rank_plan;

/* Checks the schemes' options for a run of `ranks` ranks. */
int job_network_check(const struct job *job, size_t ranks, struct error *err);
/* Describes the network of a model of `count` parameters. Borrows `plan`, which may be NULL. */
struct compress_network job_network(const struct job *job, const struct rank_plan *plan, int world,
				    size_t count);
/* Appends the options that the schemes derive from the network, if any, as one line. */
void job_network_describe(const struct job *job, const struct compress_network *network,
			  struct buf *out);

/* Appends what the strategy derives from the links, such as an overlay. */
void job_network_describe_sync(const struct part *strategy, const struct compress_network *network,
			       struct buf *out);

#endif

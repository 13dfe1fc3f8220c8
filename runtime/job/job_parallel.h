/*
 * Model parallelism. The ranks form replicas of the model; a replica is a ring of pipeline stages,
 * and a stage is a group of ranks that split its matrices.
 */
#ifndef DSTRAIN_RUNTIME_JOB_JOB_PARALLEL_H
#define DSTRAIN_RUNTIME_JOB_JOB_PARALLEL_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"

struct error;
struct job;
struct model_part;
struct problems;
struct settings;

extern const struct opt parallel_options[];

enum axis { AXIS_REPLICA, AXIS_STAGE, AXIS_TENSOR, AXES };

/* A rank's coordinates in the grid of all ranks. */
struct position {
	size_t index[AXES], count[AXES];
};

size_t job_stages(const struct job *job); /* 0: auto */
/* Returns the samples per pass: `samples`, limited by train.micro_batch, whose default in a
 * pipeline is 1. */
size_t job_part_batch(const struct job *job, size_t samples);
/* Returns true if the section asks for stages or for split matrices. */
bool job_has_layout(const struct job *job);
/* Returns the ranks among which the batch is divided, and which a rank plan is for. Unlike
 * job_replicas, it counts all ranks if the strategy splits the model or the stages are `auto`. */
size_t job_sync_world(const struct job *job, size_t world);
/* Returns true if a rank may hold only a part of the model. */
bool job_divides_model(const struct job *job);
const char *job_dividing_key(const struct job *job); /* the key responsible, for messages */
/* Returns true if no single rank may hold the whole state of training. */
bool job_divides_state(const struct job *job);
/* Checks the section's values against each other, whatever the number of ranks. */
void job_parallel_check(const struct job *job, const struct settings *given,
			const struct settings *resolved, struct problems *problems);
/* Checks that the layout suits `world` ranks. The functions below require that it does. */
int job_parallel_check_world(const struct job *job, size_t world, struct error *err);

size_t job_replicas(const struct job *job, size_t world);
struct position job_position(const struct job *job, size_t rank, size_t world);
/* The inverse of job_position. */
size_t job_rank_at(const struct job *job, const struct position *position);
size_t position_world(const struct position *position); /* 0 if it is zeroed */
/* Returns the number of slices into which `replicas` divide the optimizer state. */
size_t job_optimizer_shards(const struct job *job, size_t replicas);
/* Returns the position->count[axis] ranks that differ from `position` only along `axis`, in the
 * order of that axis. The caller frees the array. */
int *job_line(const struct job *job, const struct position *position, enum axis axis);
/* Returns the part of the model at a position. It borrows from the job. */
struct model_part job_model_part(const struct job *job, const struct position *position);

#endif

/* Tells the orchestrator about a script's model, which is known only once the script runs. */
#ifndef DSTRAIN_RUNTIME_WORKER_ANNOUNCE_H
#define DSTRAIN_RUNTIME_WORKER_ANNOUNCE_H

struct error;
struct job;
struct rank;
struct rank_plan;

/* Sets the job and the plan (may be NULL) for this model. They live as long as the rank. */
int rank_announce(struct rank *rank, const char *outline, const struct job **job,
		  const struct rank_plan **plan, struct error *err);

#endif

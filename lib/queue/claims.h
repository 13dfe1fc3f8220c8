/*
 * Claims keep the queues of several users from booking the same slot. Workers lock their slots only
 * once they run. Before a start, a queue therefore stores a claim on the machine, then reads the
 * locks and claims of others, and starts only if the slots are still free. Of two queues that do
 * this at once, at least one sees the other. Pure; lib/queue/machines.h stores and reads claims.
 */
#ifndef DSTRAIN_LIB_QUEUE_CLAIMS_H
#define DSTRAIN_LIB_QUEUE_CLAIMS_H

struct queue_decision;
struct job_queue;
struct machines;

/* Before a decision: marks the machines on which this queue has just freed slots that another queue
 * waits for. `now` is clock_now. */
void claims_take_turns(struct machines *machines, const struct job_queue *queue, double now);
/* After a decision: sets the claim for each machine. */
void claims_update(struct machines *machines, const struct queue_decision *decision, double now);

#endif

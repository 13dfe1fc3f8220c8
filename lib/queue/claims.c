/* Claims on the slots of machines that the queues of several users share. */
#include "lib/queue/claims.h"

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/queue/decision.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/machines.h"

/* A queue leaves freed slots to a waiting queue for this long, which is twice the interval of that
 * queue's queries. A queue that has waited then keeps the machine for as long, so that short jobs
 * do not each pay for a handover. */
#define TURN_S 30.0

void claims_take_turns(struct machines *machines, const struct job_queue *queue, double now)
{
	SCOPED_FREE size_t *has = xcalloc(machines->count + 1, sizeof(*has));

	for (size_t i = 0; i < queue->count; i++)
		for (size_t k = 0; k < queue->jobs[i].host_count; k++)
			if (queue->jobs[i].hosts[k].has)
				has[machines_index(machines, queue->jobs[i].hosts[k].machine)] +=
					queue->jobs[i].hosts[k].has;
	for (size_t i = 0; i < machines->count; i++) {
		struct machine *machine = &machines->entries[i];

		if (has[i] < machine->has && now >= machine->turn_end && !machine->yields)
			machine->released = now;
		machine->has = has[i];
		machine->yields = machine->wanted && machine->released > 0 &&
				  now < machine->released + TURN_S;
	}
}

void claims_update(struct machines *machines, const struct queue_decision *decision, double now)
{
	SCOPED_FREE struct claim *claims = xcalloc(machines->count + 1, sizeof(*claims));

	for (size_t i = 0; i < decision->count; i++) {
		const struct queue_job *job = &decision->queue->jobs[i];
		bool waits = !decision->jobs[i].fixed && queue_job_is_ready(job, decision->now) &&
			     !decision_slots(decision, i);

		for (size_t k = 0; k < job->host_count; k++) {
			struct claim *claim =
				&claims[machines_index(machines, job->hosts[k].machine)];

			claim->slots += decision->jobs[i].slots[k];
			claim->waits |= waits;
		}
	}
	for (size_t i = 0; i < machines->count; i++) {
		struct machine *machine = &machines->entries[i];
		struct claim *claim = &claims[i];

		claim->waits &= machine->others || machine->claimed || machine->yields;
		claim->waits &= !machine->reclaimed;
		if (claim->slots < machine->has)
			claim->slots = machine->has;
		if (machine->claim.waits && claim->slots > machine->claim.slots)
			machine->turn_end = now + TURN_S;
		if (claim->waits && !machine->claim.waits)
			machine->waits_since = now;
		machine->claim = *claim;
	}
}

/* Assigns the GPUs of a machine to jobs. */
#include "lib/queue/gpus.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/machines.h"

/* Parses the next number of a list such as "2,3,0". Returns the rest, or NULL at the end. */
static const char *next(const char *list, unsigned *number)
{
	int length = 0;

	if (!list || sscanf(list, "%u%n", number, &length) != 1 || *number >= MACHINE_GPUS)
		return NULL;
	return list + length + (list[length] == ',');
}

static void count(const char *list, unsigned *users)
{
	unsigned gpu;

	while ((list = next(list, &gpu)))
		users[gpu]++;
}

/* Counts other jobs and other users of each GPU. */
static void count_users(const struct job_queue *queue, const struct machine *machine,
			const struct queue_job *job, unsigned *users)
{
	for (size_t gpu = 0; gpu < MACHINE_GPUS; gpu++)
		users[gpu] = machine->gpu_users[gpu];
	for (size_t i = 0; i < queue->count; i++)
		for (size_t k = 0; &queue->jobs[i] != job && k < queue->jobs[i].host_count; k++)
			if (strcmp(queue->jobs[i].hosts[k].machine, machine->name) == 0)
				count(queue->jobs[i].hosts[k].gpus, users);
}

static unsigned least_used(const bool *usable, const unsigned *users)
{
	unsigned best = MACHINE_GPUS;

	for (unsigned gpu = 0; gpu < MACHINE_GPUS; gpu++)
		if (usable[gpu] && (best == MACHINE_GPUS || users[gpu] < users[best]))
			best = gpu;
	return best;
}

char *gpus_choose(const struct job_queue *queue, const struct machine *machine,
		  const struct queue_job *job, size_t i, size_t ranks)
{
	const char *allowed = job->hosts[i].allowed_gpus, *has = job->hosts[i].gpus;
	bool usable[MACHINE_GPUS] = { false };
	unsigned users[MACHINE_GPUS], gpu;
	struct buf list = { 0 };

	for (gpu = 0; !allowed && gpu < MACHINE_GPUS; gpu++)
		usable[gpu] = gpu < machine->gpus;
	while ((allowed = next(allowed, &gpu)))
		usable[gpu] = true;
	count_users(queue, machine, job, users);
	for (; ranks > 0; ranks--) {
		unsigned best = MACHINE_GPUS;

		has = next(has, &best);
		if (!has || !usable[best])
			best = least_used(usable, users);
		if (best == MACHINE_GPUS)
			continue;
		usable[best] = false;
		buf_addf(&list, "%s%u", list.length ? "," : "", best);
	}
	return list.length ? buf_take(&list) : NULL;
}

/* Presents the jobs of a queue to lib/schedule/loans.h. */
#include "lib/queue/reclaim_cost.h"

#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/schedule/loans.h"

/* A job that the chosen hosts preempt leaves its other hosts too, which then cost nothing. */
static void charge(struct loans *loans, const struct reclaim_host *hosts,
		   const struct queue_job *job)
{
	SCOPED_FREE struct loans_part *parts = xcalloc(job->host_count, sizeof(*parts));
	struct loans_share share = { .parts = parts };
	size_t slots = 0, own_hosts = 0;

	for (size_t k = 0; k < job->host_count; k++) {
		size_t has = job->hosts[k].has, i = 0;

		while (has && i < loans->most &&
		       strcmp(hosts[i].machine, job->hosts[k].machine) != 0)
			i++;
		if (!has || (i < loans->most && hosts[i].chosen))
			continue;
		slots += has;
		if (i < loans->most)
			parts[share.count++] = (struct loans_part){ i, has };
		else
			own_hosts++;
	}
	if (job->stops || slots < job->least)
		return;
	loans_charge(loans, &share, slots - job->least, own_hosts);
	for (size_t i = 0; i < share.count; i++)
		loans->hosts[parts[i].host].free -= parts[i].slots;
}

void reclaim_choose(const struct job_queue *queue, struct reclaim_host *hosts, size_t count,
		    size_t wanted)
{
	SCOPED_FREE struct loans_host *states = xcalloc(count + 1, sizeof(*states));
	struct loans loans = { .hosts = states, .most = count };

	for (size_t chosen = 0;; chosen++) {
		/* All hosts count as equally large, so that ties go to the fewest slots in use. */
		for (size_t i = 0; i < count; i++)
			states[i] = (struct loans_host){ .free = hosts[i].chosen ? LOANS_HOME
										 : INT32_MAX };
		for (size_t i = 0; i < queue->count; i++)
			charge(&loans, hosts, &queue->jobs[i]);
		for (size_t i = 0; !chosen && i < count; i++)
			hosts[i].cost = states[i].cost;
		if (chosen == wanted || loans_cheapest(&loans) == count)
			return;
		hosts[loans_cheapest(&loans)].chosen = true;
	}
}

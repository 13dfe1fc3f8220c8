/* The waiting jobs of a simulation: a sorted array, and a list of the start times of their
 * waits. */
#include "lib/schedule/backlog.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/schedule/order.h"

/* As in other schedulers, only this many waiting jobs are considered for backfilling. */
enum { LOOK = 100 };

/* Place of the first job that does not go before `job`. */
static size_t find(const struct backlog *backlog, const struct backlog_job *job)
{
	size_t low = backlog->head, high = backlog->end;

	while (low < high) {
		size_t middle = (low + high) / 2;
		const struct backlog_job *other = backlog->line[middle];
		int order = order_compare(backlog->policy, &other->job, &job->job);

		if (order < 0 || (order == 0 && other < job))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Makes room at the end: moves the jobs to the start if half of the array is free, or grows it. */
static void make_room(struct backlog *backlog)
{
	size_t count = backlog->end - backlog->head;

	if (backlog->end < backlog->room)
		return;
	if (count <= backlog->room / 2 && backlog->room) {
		memmove(backlog->line, backlog->line + backlog->head,
			count * sizeof(*backlog->line));
		backlog->head = 0;
		backlog->end = count;
		return;
	}
	backlog->room = backlog->room ? 2 * backlog->room : 64;
	backlog->line = xrealloc(backlog->line, backlog->room, sizeof(*backlog->line));
}

void backlog_add(struct backlog *backlog, struct backlog_job *job, double now)
{
	struct backlog_job **line;
	size_t at;

	make_room(backlog);
	line = backlog->line;
	at = find(backlog, job);
	if (backlog->head && at - backlog->head < backlog->end - at) {
		memmove(line + backlog->head - 1, line + backlog->head,
			(at - backlog->head) * sizeof(*line));
		backlog->head--;
		at--;
	} else {
		memmove(line + at + 1, line + at, (backlog->end - at) * sizeof(*line));
		backlog->end++;
	}
	line[at] = job;
	job->since = now;
	job->waits = true;
	backlog->needs += job->job.least;
	ARRAY_APPEND(backlog->waits, backlog->wait_count, (struct backlog_wait){ job, now });
}

void backlog_remove(struct backlog *backlog, struct backlog_job *job)
{
	struct backlog_job **line = backlog->line;
	size_t at = find(backlog, job);

	if (at - backlog->head < backlog->end - at) {
		memmove(line + backlog->head + 1, line + backlog->head,
			(at - backlog->head) * sizeof(*line));
		backlog->head++;
	} else {
		memmove(line + at, line + at + 1, (backlog->end - at - 1) * sizeof(*line));
		backlog->end--;
	}
	job->waits = false;
	backlog->needs -= job->job.least;
}

/* Lists the jobs that have waited longest, as many as can be promoted. Drops waits that have
 * ended. */
static size_t view_aged(struct backlog *backlog, struct backlog_job **out, size_t slots, double now)
{
	size_t count = 0, needs = 0, next = backlog->oldest;

	for (; next < backlog->wait_count && needs <= slots / SCHEDULE_TURNS; next++) {
		const struct backlog_wait *wait = &backlog->waits[next];

		if (now - wait->since < SCHEDULE_AGE_S)
			break;
		if (!wait->job->waits || wait->job->since < wait->since ||
		    wait->job->since > wait->since)
			continue;
		out[count++] = wait->job;
		needs += wait->job->job.least;
	}
	backlog->oldest = next - count;
	for (size_t i = 0; i < count; i++)
		backlog->waits[backlog->oldest + i] =
			(struct backlog_wait){ out[i], out[i]->since };
	return count;
}

size_t backlog_view(struct backlog *backlog, struct backlog_job **out, size_t slots, double now)
{
	size_t aged = view_aged(backlog, out, slots, now), count = aged, needs = 0;

	for (size_t i = 0; i < aged; i++)
		out[i]->seen = true;
	for (size_t i = backlog->head; i < backlog->end; i++) {
		struct backlog_job *job = backlog->line[i];

		if (needs > slots && (!backlog->policy->passes || i - backlog->head >= LOOK))
			break;
		needs += job->job.least;
		if (!job->seen)
			out[count++] = job;
	}
	for (size_t i = 0; i < aged; i++)
		out[i]->seen = false;
	return count;
}

void backlog_release(struct backlog *backlog)
{
	free(backlog->line);
	free(backlog->waits);
	*backlog = (struct backlog){ 0 };
}

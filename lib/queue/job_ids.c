/* Lists of job IDs on the command line, such as "3,5-9". */
#include "lib/queue/job_ids.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/queue/job_queue.h"

/* Returns the text after the ID; NULL if there is no ID. */
static const char *read_id(const char *text, unsigned *id)
{
	size_t digits = strspn(text, "0123456789");

	return digits > 0 && digits <= 9 && sscanf(text, "%9u", id) == 1 ? text + digits : NULL;
}

static void add_id(struct job_ids *ids, unsigned id, bool named)
{
	for (size_t i = 0; i < ids->count; i++)
		if (ids->entries[i].id == id) {
			ids->entries[i].named |= named;
			return;
		}
	ARRAY_APPEND(ids->entries, ids->count, (struct job_id){ id, named });
}

static int add_item(struct job_ids *ids, const struct job_queue *queue, const char *item,
		    struct error *err)
{
	unsigned first = 0, last;
	const char *rest = read_id(item, &first);
	bool range = rest && (*rest == '-' || strncmp(rest, "..", 2) == 0), found = false;

	last = first;
	if (range)
		rest = read_id(rest + (*rest == '-' ? 1 : 2), &last);
	if (!rest || *rest || last < first)
		return error_set(
			err, "invalid job '%s'; expected an ID or a range, such as 3 or 5-9", item);
	for (size_t i = 0; i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];

		if (job->id < first || job->id > last || job->state == QUEUE_REMOVED)
			continue;
		add_id(ids, job->id, !range);
		found = true;
	}
	if (found)
		return 0;
	return error_set(err, "no job '%s' in the queue; run `dstrain queue` to list job IDs",
			 item);
}

int job_ids_parse(struct job_ids *ids, const struct job_queue *queue, const char *text,
		  struct error *err)
{
	for (;;) {
		size_t length = strcspn(text, ",");
		SCOPED_FREE char *item = xstrndup(text, length);
		int status = add_item(ids, queue, item, err);

		if (status < 0 || !text[length])
			return status;
		text += length + 1;
	}
}

void job_ids_release(struct job_ids *ids)
{
	free(ids->entries);
	*ids = (struct job_ids){ 0 };
}

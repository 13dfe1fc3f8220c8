/* Sums of a few numbers over the ranks that hold one copy of a model between them. */
#include "runtime/train/part_sums.h"

#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/wire.h"
#include "runtime/coll/coll.h"
#include "runtime/train/activity.h"

/* Adds in the order of the group, in double precision. */
static int sum_doubles(struct net *net, const struct group *group, double *x, size_t count,
		       struct error *err)
{
	size_t *starts = xcalloc(2 * (size_t)group->count, sizeof(*starts));
	size_t *lengths = starts + group->count;
	struct buf mine = { 0 };
	unsigned char *all = NULL;
	int status;

	for (size_t j = 0; j < count; j++) {
		wire_put_f64(&mine, x[j]);
		x[j] = 0;
	}
	status = coll_allgather_bytes(net, group, mine.data, mine.length, &all, starts, lengths,
				      err);
	for (int i = 0; i < group->count && status == 0; i++) {
		struct wire wire = wire_reader(all + starts[i], lengths[i]);

		for (size_t j = 0; j < count; j++)
			x[j] += wire_get_f64(&wire);
	}
	buf_release(&mine);
	free(all);
	free(starts);
	return status;
}

bool part_sums_add(struct part_sums *sums, const struct group *group, double *x, size_t count)
{
	struct activity_pause pause;

	if (group->count == 1 || sums->failed)
		return !sums->failed;
	pause = activity_pause(sums->activity);
	sums->failed = sum_doubles(sums->net, group, x, count, &sums->error) < 0;
	sums->waited_s += activity_resume(&pause);
	return !sums->failed;
}

int part_sums_check(const struct part_sums *sums, struct error *err)
{
	if (!sums->failed)
		return 0;
	*err = sums->error;
	return -1;
}

static bool sum_span(void *arg, enum optim_span span, double *x, size_t count)
{
	struct part_sums *sums = arg;

	if (span == OPTIM_SPAN_SHARDS)
		return part_sums_add(sums, sums->shards, x, count);
	return part_sums_add(sums, sums->members, x, count) &&
	       (span == OPTIM_SPAN_TENSOR || part_sums_add(sums, sums->stages, x, count));
}

struct optim_peers part_sums_peers(struct part_sums *sums)
{
	return (struct optim_peers){ sum_span, sums, .duplicates = sums->members->index > 0 };
}

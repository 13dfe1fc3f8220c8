/*
 * The array "sync.groups" begins with the number of phases, which is 0 for the planned groups.
 * After the header, it has a code for each position of each phase: twice the rank, plus 1 at the
 * start of a group.
 */
#include "cmd/train/plan/regrouped.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/pretrained.h"
#include "lib/plan/plan.h"

enum { HEADER = 4, MOST_PHASES = 64 };

/* An invalid code becomes a rank that does not exist. */
static struct partition decode_phase(const float *codes, int world)
{
	struct partition partition = { .ranks = xcalloc((size_t)world, sizeof(int)),
				       .sizes = xcalloc((size_t)world, sizeof(int)) };

	for (int i = 0; i < world; i++) {
		int code = codes[i] >= 0 && codes[i] < 2 * (float)world ? (int)codes[i] : 2 * world;

		partition.groups += i == 0 || code % 2;
		partition.sizes[partition.groups - 1]++;
		partition.ranks[i] = code / 2;
	}
	return partition;
}

int regrouped_read(struct plan *out, const struct plan *planned, const char *dir, struct error *err)
{
	SCOPED_FREE char *path = xasprintf("%s/rank-0.safetensors", dir);
	SCOPED(pretrained_release) struct pretrained file = { 0 };
	SCOPED_FREE float *record = NULL;
	const struct safetensor *array = NULL;
	int world = planned->schedule.world;

	if (planned->kind == PLAN_DS_SYNC && pretrained_open(&file, &path, 1, IGNORE_ERROR) == 0)
		array = safetensors_find(&file.tensors, "sync.groups");
	if (!array || array->count < HEADER + MOST_PHASES * (size_t)world)
		return 0;
	record = xcalloc(array->count, sizeof(*record));
	safetensor_floats(array, record);
	if (!(record[0] >= 1 && record[0] <= MOST_PHASES))
		return 0;
	*out = (struct plan){ .kind = PLAN_DS_SYNC,
			      .name = xstrdup("ds_sync, regrouped"),
			      .schedule = schedule_new(world, (int)record[0]),
			      .step_s = NAN,
			      .network = planned->network,
			      .bottleneck = xstrdup("unknown") };
	for (int p = 0; p < out->schedule.phases; p++)
		out->schedule.phase[p] = decode_phase(record + HEADER + p * world, world);
	return schedule_check(&out->schedule, err) < 0 ? error_prefix(err, "%s", path) : 1;
}

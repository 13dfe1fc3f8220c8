/* References of compressed averages: each group's last result, to which differences are sent. */
#include "runtime/sync/rounds/reference.h"

#include <string.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"

struct references references_new(const struct sync_env *env, size_t groups)
{
	struct references references = { .groups = groups, .count = env->count };

	if (!exchange_is_lossy(env->exchange))
		return (struct references){ 0 };
	references.x = sync_own(env, xaligned(groups * env->count * sizeof(*references.x)));
	references.valid = sync_own(env, xcalloc(groups, sizeof(*references.valid)));
	for (size_t i = 0; i < groups && env->common; i++) {
		memcpy(references.x + i * env->count, env->common, env->count * sizeof(float));
		references.valid[i] = 1;
	}
	return references;
}

static int average_first(const struct sync_env *env, const struct group *group, float *reference,
			 float *x, struct error *err)
{
	if (coll_allreduce(env->net, group, COLL_AUTO, x, env->count, err) < 0)
		return -1;
	cpu_scale(x, 1 / (float)group->count, env->count);
	memcpy(reference, x, env->count * sizeof(*x));
	return 0;
}

int reference_average(struct references *references, const struct sync_env *env,
		      const struct group *group, size_t which, size_t step, float *x,
		      struct error *err)
{
	float *reference;

	if (!references->x)
		return exchange_average(env->exchange, group, step, x, NULL, err);
	reference = references->x + which * env->count;
	if (references->valid[which] != 0)
		return exchange_average(env->exchange, group, step, x, reference, err);
	references->valid[which] = 1;
	return average_first(env, group, reference, x, err);
}

size_t references_list(void *member, struct state_array *arrays)
{
	const struct references *references = member;

	if (!references->x)
		return 0;
	arrays[0] = (struct state_array){ "reference", references->x,
					  references->groups * references->count };
	arrays[1] = (struct state_array){ "met", references->valid, references->groups };
	return 2;
}

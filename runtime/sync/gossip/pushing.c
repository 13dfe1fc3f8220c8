/* Push-sum state of a rank. */
#include "runtime/sync/gossip/pushing.h"

#include <string.h>

#include "runtime/device/cpu.h"

const struct sync_array pushing_arrays[] = {
	{ "pushed", SYNC_VECTOR(struct pushing, x) },
	{ "mass", SYNC_FLOATS(struct pushing, y) },
	{ SYNC_VECTOR(struct pushing, scratch) },
	{ 0 },
};

void pushing_unbias(const struct pushing *pushing, float *weight)
{
	memcpy(weight, pushing->x, pushing->count * sizeof(*weight));
	cpu_scale(weight, 1 / pushing->y, pushing->count);
}

void pushing_take(struct pushing *pushing, float *weight)
{
	if (pushing->y == 0) {
		pushing->y = 1;
		memcpy(pushing->x, weight, pushing->count * sizeof(*weight));
		return;
	}
	pushing_unbias(pushing, pushing->scratch);
	cpu_axpy(weight, -1, pushing->scratch, pushing->count);
	cpu_add(pushing->x, weight, pushing->count);
}

/* Keeps a rank's state recoverable in an elastic run. */
#include "runtime/train/recovery.h"

#include <string.h>

#include "lib/base/memory.h"
#include "runtime/checkpoint/checkpoint.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/coll/coll.h"
#include "runtime/job/backend.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/state_lock.h"
#include "runtime/transport/transport.h"

void recovery_init(struct recovery *recovery, const struct checkpoint_parts *parts,
		   size_t first_step, bool averages)
{
	const struct backend *backend = parts->backend;

	recovery->parts = parts;
	recovery->readable = recovery->lock && !backend->ops->save && !backend->report.device[0];
	recovery->completed = recovery->first_step = first_step;
	recovery->weight = backend->weight;
	if (recovery->lock && averages) /* streaming never touches these pages */
		recovery->copy = xmalloc(model_count(backend->model) * sizeof(float));
}

int recovery_write(const struct recovery *recovery, unsigned rank, struct checkpoint_memory *memory,
		   struct error *err)
{
	struct backend *backend = recovery->parts->backend;

	*memory = (struct checkpoint_memory){
		.about = { .rank = rank,
			   .step = recovery->completed,
			   .common = recovery->common,
			   .first_step = recovery->first_step,
			   .samples = backend->report.samples,
			   .steps_per_epoch = backend->steps_per_epoch },
	};
	if (backend_fetch(backend, err) < 0)
		return -1;
	return checkpoint_memory_write(memory, recovery->parts, recovery->weight, err);
}

int recovery_leave(struct recovery *recovery, struct net *net, const struct group *world,
		   size_t completed, struct error *err)
{
	struct backend *backend = recovery->parts->backend;

	if (net_check_all(net, err) < 0 || backend_fetch(backend, err) < 0 ||
	    sync_mean(recovery->parts->sync, backend->weight, &recovery->weight, err) < 0)
		return -1;
	recovery->completed = completed;
	recovery->common = true;
	/* Peers may still need data from this rank. A failure here is harmless: the state is
	 * complete. */
	coll_barrier(net, world, err);
	return 0;
}

void recovery_unlock(struct recovery *recovery)
{
	if (recovery->readable)
		state_lock_yield(recovery->lock);
}

void recovery_lock(struct recovery *recovery)
{
	if (recovery->readable)
		state_lock_hold(recovery->lock);
}

void recovery_begin_average(struct recovery *recovery)
{
	const struct backend *backend = recovery->parts->backend;

	if (!recovery->copy)
		return;
	memcpy(recovery->copy, backend->weight, model_count(backend->model) * sizeof(float));
	recovery->weight = recovery->copy;
}

void recovery_end_average(struct recovery *recovery)
{
	recovery->weight = recovery->parts->backend->weight;
}

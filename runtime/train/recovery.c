/* Keeps a rank's state recoverable in an elastic run. */
#include "runtime/train/recovery.h"

#include <string.h>

#include "lib/base/memory.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/job/backend.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/loop.h"
#include "runtime/train/state_lock.h"
#include "runtime/transport/transport.h"

void recovery_init(struct loop *loop)
{
	struct recovery *recovery = &loop->recovery;
	const struct backend *backend = loop->backend;

	recovery->readable = recovery->lock && !backend->ops->save && !backend->info.device[0];
	recovery->completed = loop->first_step;
	recovery->weight = backend->weight;
	if ((!loop->parts.replicated || loop->hooks.step) && loop->world.count > 1)
		recovery->copy = xaligned(model_count(backend->model) * sizeof(float));
}

int recovery_write(struct loop *loop, struct checkpoint_memory *memory, struct error *err)
{
	const struct recovery *recovery = &loop->recovery;

	*memory = (struct checkpoint_memory){
		.about = { .rank = loop->sender.rank,
			   .step = recovery->completed,
			   .common = recovery->common,
			   .first_step = loop->first_step,
			   .samples = loop->backend->info.samples,
			   .steps_per_epoch = loop->backend->steps_per_epoch },
	};
	if (loop->backend->personal)
		memory->about.owner = 1 + (uint32_t)loop->backend->personal->slot;
	if (backend_fetch(loop->backend, err) < 0)
		return -1;
	return checkpoint_memory_write(memory, &loop->parts, recovery->weight, err);
}

int recovery_leave(struct loop *loop, size_t completed, struct error *err)
{
	struct recovery *recovery = &loop->recovery;

	if (net_check_all(loop->net, err) < 0 || backend_fetch(loop->backend, err) < 0 ||
	    sync_mean(loop->sync, loop->backend->weight, &recovery->weight, err) < 0)
		return -1;
	recovery->completed = completed;
	recovery->common = true;
	/* Peers may still need data from this rank. A failure here is harmless: the state is
	 * complete. */
	coll_barrier(loop->net, &loop->world, err);
	return 0;
}

void recovery_unlock(struct loop *loop)
{
	if (loop->recovery.readable)
		state_lock_yield(loop->recovery.lock);
}

void recovery_lock(struct loop *loop)
{
	if (loop->recovery.readable)
		state_lock_hold(loop->recovery.lock);
}

void recovery_begin_average(struct loop *loop)
{
	struct recovery *recovery = &loop->recovery;
	const struct backend *backend = loop->backend;

	if (!recovery->copy)
		return;
	memcpy(recovery->copy, backend->weight, model_count(backend->model) * sizeof(float));
	recovery->weight = recovery->copy;
}

void recovery_end_average(struct loop *loop)
{
	loop->recovery.weight = loop->backend->weight;
}

/* Unsolicited messages of strategies, and the steps and cuts of asynchronous ranks. */
#include <assert.h>

#include "lib/system/clock.h"
#include "lib/system/thread.h"
#include "runtime/sync/core/pace.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/core/sync_internal.h"
#include "runtime/sync/core/velocity.h"
#include "runtime/transport/transport.h"

#define POLL_S 0.05 /* seconds between checks for lost peers */

void sync_lock(struct sync *sync)
{
	pthread_mutex_lock(&sync->state_lock);
}

void sync_unlock(struct sync *sync)
{
	pthread_mutex_unlock(&sync->state_lock);
}

void sync_fail(struct sync *sync, const struct error *err)
{
	pthread_mutex_lock(&sync->lock);
	if (!sync->failed)
		sync->problem = *err;
	sync->failed = true;
	pthread_mutex_unlock(&sync->lock);
	sync_wake(sync);
	if (sync->pace)
		pace_wake(sync->pace);
}

void sync_reject(struct sync *sync, int peer, const char *activity)
{
	struct error err;

	error_peer(&err,
		   "invalid message from rank %d while %s; check that all hosts run the same "
		   "dstrain version (protocol error)",
		   peer, activity);
	sync_fail(sync, &err);
}

int sync_check(struct sync *sync, struct error *err)
{
	bool failed;

	pthread_mutex_lock(&sync->lock);
	failed = sync->failed;
	if (failed)
		*err = sync->problem;
	pthread_mutex_unlock(&sync->lock);
	return failed ? -1 : 0;
}

void sync_deliver(void *arg, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct sync *sync = arg;

	tag &= ~NET_TAG_UNSOLICITED;
	if (sync->pace && tag >= SYNC_TAG_END) {
		pace_serve(sync->pace, peer, tag, bytes, length);
		return;
	}
	sync_lock(sync);
	if (sync_check(sync, IGNORE_ERROR) == 0)
		sync->strategy->serve(sync->state, peer, tag, bytes, length);
	sync_unlock(sync);
	if (sync->pace)
		pace_served(sync->pace);
}

int sync_send(struct sync *sync, int peer, uint64_t tag, const void *bytes, size_t length,
	      struct error *err)
{
	assert(tag < SYNC_TAG_END && peer != net_rank(sync->net));
	if (sync->pace)
		pace_sent(sync->pace);
	return net_notify(sync->net, peer, NET_TAG_UNSOLICITED | tag, bytes, length, err);
}

int sync_send_payload(struct sync *sync, int peer, uint64_t tag, const void *bytes, size_t length,
		      struct error *err)
{
	assert(tag < SYNC_TAG_END && peer != net_rank(sync->net));
	if (sync->pace)
		pace_sent(sync->pace);
	return net_push(sync->net, peer, NET_TAG_UNSOLICITED | tag, bytes, length, err);
}

int sync_wait(struct sync *sync, bool (*holds)(const void *arg), const void *arg, double timeout_s,
	      struct error *err)
{
	double deadline = clock_now() + timeout_s;
	bool idle = false;

	while (sync_check(sync, err) == 0) {
		if (holds(arg))
			return 1;
		if (idle && net_check_all(sync->net, err) < 0)
			return -1;
		if (idle && clock_now() > deadline)
			return 0;
		idle = !thread_wait(&sync->woken, &sync->state_lock, clock_now() + POLL_S);
	}
	return -1;
}

void sync_wake(struct sync *sync)
{
	pthread_cond_broadcast(&sync->woken);
}

void sync_wake_at(struct sync *sync, double time)
{
	pace_wake_at(sync->pace, time);
}

static int ask_strategy(struct sync *sync, float *weight, struct error *err)
{
	int may;

	if (sync_check(sync, err) < 0)
		return -1;
	sync_lock(sync);
	may = sync->strategy->async->may_step(sync->state, sync_steps(sync) - 1, weight, err);
	sync_unlock(sync);
	return may;
}

static int await(struct sync *sync, float *weight, struct error *err)
{
	bool cut;
	uint64_t wakes = pace_wakes(sync->pace, &cut);

	while (!cut && (sync->clock[1] != 0 || !pace_may_step(sync->pace))) {
		int may = sync->clock[1] == 0 ? 1 : ask_strategy(sync, weight, err);

		if (may < 0)
			return -1;
		sync->clock[1] = may == 0;
		if ((may == 0 || !pace_may_step(sync->pace)) &&
		    pace_wait(sync->pace, wakes, err) < 0)
			return -1;
		wakes = pace_wakes(sync->pace, &cut);
	}
	return !cut;
}

/* No rank sends anything before all can receive. */
static int sync_begin(struct sync *sync, float *weight, struct error *err)
{
	int status;

	sync->begun = true;
	if (!sync->strategy->async->begin)
		return 0;
	sync_lock(sync);
	status = sync->strategy->async->begin(sync->state, weight, err);
	sync_unlock(sync);
	return status < 0 ? -1 : coll_barrier(sync->net, sync->world, err);
}

int sync_await_step(struct sync *sync, float *weight, struct error *err)
{
	double began = clock_now();
	int status = sync->begun ? 0 : sync_begin(sync, weight, err);

	if (status == 0)
		status = await(sync, weight, err);
	if (status > 0)
		velocity_end(sync->velocity, weight);
	sync->waited_s += clock_now() - began;
	return status;
}

int sync_cut(struct sync *sync, float *weight, struct sync_cut *cut, struct error *err)
{
	int status;

	*cut = pace_begin_cut(sync->pace);
	if (pace_settle(sync->pace, err) < 0 || sync_check(sync, err) < 0)
		return -1;
	sync_lock(sync);
	status = sync->strategy->async->settle(sync->state, weight, err);
	sync_unlock(sync);
	if (status < 0 || coll_barrier(sync->net, sync->world, err) < 0)
		return -1;
	pace_end_cut(sync->pace);
	return 0;
}

size_t sync_steps(const struct sync *sync)
{
	return (size_t)sync->clock[0];
}

size_t sync_progress(const struct sync *sync)
{
	return pace_progress(sync->pace);
}

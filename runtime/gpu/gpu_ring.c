/*
 * NCCL communicator that survives lost members. NCCL's kernels wait for a lost member until
 * ncclCommAbort. A watchdog thread makes that call, because ncclCommAbort can block, and because
 * the rank's thread may be blocked in the driver behind such a kernel.
 */
#include "runtime/gpu/gpu_ring.h"

#include <limits.h>
#include <math.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"
#include "lib/system/library.h"
#include "lib/system/limit.h"
#include "lib/system/thread.h"
#include "runtime/gpu/foreign.h"
#include "runtime/gpu/gpu_library.h"
#include "runtime/gpu/gpu_watch.h"

#define TIMEOUT_S 60.0
#define ABORT_S	  20.0 /* limit of ncclCommAbort */
#define WATCH_S	  0.02 /* interval of the checks for lost ranks */
#define SPIN_S	  2.0  /* a wait spins for this long, like cuStreamSynchronize, and then sleeps */
#define SLEEP_S	  0.001

/* NCCL selects an algorithm by the size of a collective, and connects each on first use. */
enum { TRIAL_SHORT = 251, TRIAL_COUNT = 1 << 18 };

struct gpu_ring {
	NCCL_CALLS(LIBRARY_POINTER)
	RING_CALLS(LIBRARY_POINTER)
	struct gpu *gpu;
	void *context;
	struct gpu_ring_members members;
	struct CUevent_st *last; /* follows the latest collective */
	enum gpu_stream stream;	 /* of that collective */
	float *trial;		 /* [TRIAL_COUNT] on the device */
	double timeout_s;
	pthread_t watchdog;
	bool watched; /* the watchdog has started */

	pthread_mutex_t lock; /* guards the members below, and every call with the communicator */
	pthread_cond_t changed;
	void *communicator; /* belongs to the watchdog after a failure */
	bool queued;	    /* collectives were queued since the last gpu_ring_finish */
	bool failed, aborted;
	struct error failure;
};

#define CALL(name, arguments) { #name, offsetof(struct gpu_ring, name) },
static const struct library_call calls[] = { NCCL_CALLS(CALL){ 0 } };
static const struct library_call driver_calls[] = { RING_CALLS(CALL){ 0 } };

/* Sets ncclGetVersion even if the library is too old for the other functions. */
static bool open_nccl(struct gpu_ring *ring)
{
	void *library = gpu_library_first(GPU_NCCL);
	const char *missing;

	return library && library_find(ring, library, calls, &missing);
}

int gpu_ring_version(void)
{
	struct gpu_ring ring = { 0 };
	int version = 0;

	open_nccl(&ring);
	return ring.ncclGetVersion && ring.ncclGetVersion(&version) == 0 ? version : 0;
}

bool gpu_ring_is_enabled(void)
{
	const char *wanted = getenv("DSTRAIN_NCCL");

	return !wanted || strcmp(wanted, "no") != 0;
}

int gpu_ring_timeout(double *seconds, struct error *err)
{
	const char *text = getenv("DSTRAIN_NCCL_TIMEOUT");

	*seconds = TIMEOUT_S;
	if (text && *text && (units_seconds(seconds, text, err) < 0 || *seconds <= 0))
		return error_set(err,
				 "DSTRAIN_NCCL_TIMEOUT: expected a positive time such as 120s, got "
				 "'%s'",
				 text);
	return 0;
}

/* A worker keeps its environment from one view to the next, in which the interface may differ. The
 * second variable identifies a value that is not the user's. */
void gpu_ring_use_interface(const char *name)
{
	SCOPED_FREE char *exact = NULL;

	if (getenv("NCCL_SOCKET_IFNAME") && !getenv("DSTRAIN_NCCL_INTERFACE"))
		return;
	exact = xasprintf("=%s", name); /* NCCL would otherwise match a prefix */
	setenv("NCCL_SOCKET_IFNAME", exact, 1);
	setenv("DSTRAIN_NCCL_INTERFACE", name, 1);
}

int gpu_ring_id(unsigned char id[GPU_RING_ID], struct error *err)
{
	struct gpu_ring ring = { 0 };
	struct nccl_id own;

	if (gpu_ring_timeout(&ring.timeout_s, err) < 0)
		return -1;
	if (!open_nccl(&ring) || GPU_WATCH_NCCL(ring.timeout_s, ring.ncclGetUniqueId(&own)))
		return error_set(err, "NCCL found no network interface");
	memcpy(id, own.bytes, GPU_RING_ID);
	memory_wipe(&own, sizeof(own));
	return 0;
}

/* Keeps the first failure and wakes the watchdog. The caller holds the lock. */
static void fail_locked(struct gpu_ring *ring, const struct error *why)
{
	if (ring->failed)
		return;
	ring->failed = true;
	ring->failure = *why;
	pthread_cond_broadcast(&ring->changed);
}

static bool fail(struct gpu_ring *ring, const struct error *why)
{
	pthread_mutex_lock(&ring->lock);
	fail_locked(ring, why);
	pthread_mutex_unlock(&ring->lock);
	return false;
}

/* Records the result of an NCCL call. The caller holds the lock. */
static void note(struct gpu_ring *ring, int status, const char *action)
{
	static const char *const names[] = { "",
					     "CUDA error",
					     "system error",
					     "internal error",
					     "invalid argument",
					     "invalid usage",
					     "remote error" };
	struct error why;

	if (status == 0 || status == FOREIGN_NCCL_IN_PROGRESS)
		return;
	error_set(&why, "NCCL failed to %s (%s)", action,
		  (size_t)status < ARRAY_SIZE(names) ? names[status] : "unknown error");
	fail_locked(ring, &why);
}

/* The caller holds the lock. */
static void check_members(struct gpu_ring *ring)
{
	struct error why;

	if (ring->members.check && ring->members.check(ring->members.arg, &why) < 0)
		fail_locked(ring, &why);
}

/* Thread function. */
static void *watch(void *arg)
{
	struct gpu_ring *ring = arg;

	ring->cuCtxSetCurrent(ring->context); /* NCCL would otherwise create a context on GPU 0 */
	pthread_mutex_lock(&ring->lock);
	while (!ring->failed) {
		thread_wait(&ring->changed, &ring->lock, clock_now() + WATCH_S);
		if (ring->queued && !ring->failed)
			check_members(ring);
	}
	pthread_mutex_unlock(&ring->lock);
	if (ring->communicator)
		ring->ncclCommAbort(ring->communicator);
	pthread_mutex_lock(&ring->lock);
	ring->aborted = true;
	pthread_cond_broadcast(&ring->changed);
	pthread_mutex_unlock(&ring->lock);
	return NULL;
}

/* Returns 1 if NCCL has processed its last call and the event (may be NULL) has completed, 0 if
 * either is pending, and -1 after a failure. */
static int poll_once(struct gpu_ring *ring, struct CUevent_st *event, const char *action)
{
	int status = event ? ring->cuEventQuery(event) : 0, state = 0;
	bool pending = status == FOREIGN_PENDING, failed;
	struct error why;

	gpu_note(ring->gpu, pending ? 0 : status);
	pthread_mutex_lock(&ring->lock);
	if (gpu_check(ring->gpu, &why) < 0)
		fail_locked(ring, &why);
	if (!ring->failed) {
		status = GPU_WATCH_NCCL(ring->timeout_s,
					ring->ncclCommGetAsyncError(ring->communicator, &state));
		pending |= state == FOREIGN_NCCL_IN_PROGRESS;
		if (pending || status || state)
			check_members(ring);
		note(ring, status ? status : state, action);
	}
	failed = ring->failed;
	pthread_mutex_unlock(&ring->lock);
	return failed ? -1 : !pending;
}

/* Sums on GPU_TRAFFIC also wait for the kernels that compute their input. A long wait therefore
 * continues on the compute stream, so that gpu_watch.h blames the right GPU if those hang. */
static bool await(struct gpu_ring *ring, struct CUevent_st *event, const char *action)
{
	double before = clock_now(), waited_s = 0;
	struct error why;
	int status;

	while ((status = poll_once(ring, event, action)) == 0 && waited_s < ring->timeout_s) {
		double now = clock_now();

		waited_s += fmin(now - before, 1); /* a suspension of the process does not count */
		before = now;
		if (waited_s < SPIN_S) {
			sched_yield();
			continue;
		}
		if (event && ring->stream == GPU_TRAFFIC)
			gpu_wait(ring->gpu, GPU_COMPUTE);
		clock_sleep(SLEEP_S);
	}
	if (status != 0)
		return status > 0;
	error_set(&why, "NCCL did not %s within %s", action,
		  units_show_seconds(ring->timeout_s).text);
	return fail(ring, &why);
}

/* A call that returns ncclInProgress has not queued its kernel yet, so nothing may follow it in the
 * stream until NCCL has finished it. */
static void queue(struct gpu_ring *ring, enum gpu_stream stream, float *x, size_t count, bool sums)
{
	const char *action = sums ? "start a sum" : "start a broadcast";
	struct CUstream_st *on = gpu_stream(ring->gpu, stream);
	int status = -1;

	pthread_mutex_lock(&ring->lock);
	if (!ring->failed) {
		gpu_watch_begin(ring->timeout_s);
		status = sums ? ring->ncclAllReduce(x, x, count, FOREIGN_NCCL_FLOAT32,
						    FOREIGN_NCCL_SUM, ring->communicator, on)
			      : ring->ncclBroadcast(x, x, count, FOREIGN_NCCL_FLOAT32, 0,
						    ring->communicator, on);
		note(ring, gpu_watch_end(status), action);
		ring->queued = true;
	}
	pthread_mutex_unlock(&ring->lock);
	if (status == FOREIGN_NCCL_IN_PROGRESS)
		await(ring, NULL, action);
	gpu_record(ring->gpu, stream, ring->last);
	ring->stream = stream;
}

void gpu_ring_sum(struct gpu_ring *ring, enum gpu_stream stream, float *x, size_t count)
{
	queue(ring, stream, x, count, true);
}

void gpu_ring_broadcast(struct gpu_ring *ring, enum gpu_stream stream, float *x, size_t count)
{
	queue(ring, stream, x, count, false);
}

/* The caller then checks for lost ranks instead of the watchdog. */
static bool take_queued(struct gpu_ring *ring)
{
	bool queued;

	pthread_mutex_lock(&ring->lock);
	queued = ring->queued;
	ring->queued = false;
	pthread_mutex_unlock(&ring->lock);
	return queued;
}

static bool meet(struct gpu_ring *ring)
{
	struct error why;

	if (gpu_ring_check(ring, &why) < 0)
		return false;
	return !ring->members.barrier || ring->members.barrier(ring->members.arg, &why) == 0 ||
	       fail(ring, &why);
}

/*
 * The first barrier overlaps the GPU's work. It keeps the wait for a slow member out of the time
 * limit. The second is needed because an aborted kernel stops waiting for data but still signals
 * its neighbours, whose kernels can then complete with a wrong sum and without an error.
 */
bool gpu_ring_finish(struct gpu_ring *ring, struct CUevent_st *event)
{
	return (!take_queued(ring) || meet(ring)) &&
	       await(ring, event ? event : ring->last, "complete a collective") && meet(ring);
}

int gpu_ring_check(struct gpu_ring *ring, struct error *err)
{
	bool failed;

	if (!ring)
		return 0;
	pthread_mutex_lock(&ring->lock);
	failed = ring->failed;
	if (failed)
		*err = ring->failure;
	pthread_mutex_unlock(&ring->lock);
	return failed ? -1 : 0;
}

struct gpu_ring *gpu_ring_new(struct gpu *gpu, const struct gpu_ring_members *members)
{
	struct gpu_ring *ring = xcalloc(1, sizeof(*ring));

	ring->gpu = gpu;
	ring->members = *members;
	ring->last = gpu_event_new(gpu);
	pthread_mutex_init(&ring->lock, NULL);
	clock_cond_init(&ring->changed);
	return ring;
}

static int prepare(struct gpu_ring *ring, struct error *err)
{
	static const char *const names[] = { GPU_DRIVER, NULL };
	const char *missing;

	if (!open_nccl(ring) || !library_find(ring, library_open(names), driver_calls, &missing))
		return error_set(err, "NCCL 2.14 or later not found");
	gpu_note(ring->gpu, ring->cuCtxGetCurrent(&ring->context));
	if (gpu_alloc(ring->gpu, (void **)&ring->trial, TRIAL_COUNT * sizeof(float), err) < 0)
		return -1;
	setenv("NCCL_COMM_BLOCKING", "0", 1); /* it would override ncclConfig_t */
	ring->watched = pthread_create(&ring->watchdog, NULL, watch, ring) == 0;
	return ring->watched ? 0 : error_set(err, "cannot start a thread" LIMIT_THREAD_ADVICE);
}

static bool initialise(struct gpu_ring *ring, const unsigned char id[GPU_RING_ID])
{
	struct nccl_config config = { .size = sizeof(config),
				      .magic = FOREIGN_NCCL_MAGIC,
				      .version = GPU_RING_OLDEST,
				      .blocking = 0,
				      .cluster_size = INT_MIN };
	struct nccl_id own;

	memcpy(own.bytes, id, GPU_RING_ID);
	pthread_mutex_lock(&ring->lock);
	note(ring,
	     GPU_WATCH_NCCL(ring->timeout_s,
			    ring->ncclCommInitRankConfig(&ring->communicator, ring->members.count,
							 own, ring->members.rank, &config)),
	     "initialise");
	pthread_mutex_unlock(&ring->lock);
	memory_wipe(&own, sizeof(own));
	return await(ring, NULL, "initialise");
}

/* Small integers, whose sum is exact in any order. */
static float trial_value(size_t i, int rank)
{
	return (float)((i + 1) * (size_t)(rank + 1) % 1021 + 1);
}

static bool is_trial_sum(const float *x, int members)
{
	for (size_t i = 0; i < TRIAL_COUNT; i++) {
		float sum = 0;

		for (int rank = 0; rank < members; rank++)
			sum += trial_value(i, rank);
		if (x[i] != sum)
			return false;
	}
	return true;
}

static void try_sums(struct gpu_ring *ring)
{
	size_t bytes = TRIAL_COUNT * sizeof(float);
	SCOPED_FREE float *x = xmalloc(bytes);
	struct error why;

	for (size_t i = 0; i < TRIAL_COUNT; i++)
		x[i] = trial_value(i, ring->members.rank);
	gpu_up(ring->gpu, GPU_TRAFFIC, ring->trial, x, bytes);
	gpu_wait(ring->gpu, GPU_TRAFFIC);
	gpu_ring_sum(ring, GPU_TRAFFIC, ring->trial, TRIAL_SHORT);
	gpu_ring_sum(ring, GPU_TRAFFIC, ring->trial + TRIAL_SHORT, TRIAL_COUNT - TRIAL_SHORT);
	take_queued(ring);
	if (await(ring, ring->last, "complete a test sum")) {
		gpu_down(ring->gpu, GPU_TRAFFIC, x, ring->trial, bytes);
		gpu_wait(ring->gpu, GPU_TRAFFIC);
		error_set(&why, "NCCL computed a wrong test sum");
		if (gpu_check(ring->gpu, &why) < 0 || !is_trial_sum(x, ring->members.count))
			fail(ring, &why);
	}
}

int gpu_ring_connect(struct gpu_ring *ring, const unsigned char id[GPU_RING_ID], double timeout_s,
		     struct error *err)
{
	ring->timeout_s = timeout_s;
	if (prepare(ring, err) < 0)
		return -1;
	if (initialise(ring, id))
		try_sums(ring);
	return gpu_ring_check(ring, err);
}

void gpu_ring_set_timeout(struct gpu_ring *ring, double seconds)
{
	ring->timeout_s = seconds;
}

/* Returns false if ncclCommAbort blocks. */
static bool end_watchdog(struct gpu_ring *ring)
{
	double deadline = clock_now() + ABORT_S;
	bool aborted;

	fail(ring, &(struct error){ .text = "" });
	pthread_mutex_lock(&ring->lock);
	while (!ring->aborted && thread_wait(&ring->changed, &ring->lock, deadline))
		;
	aborted = ring->aborted;
	pthread_mutex_unlock(&ring->lock);
	if (aborted)
		pthread_join(ring->watchdog, NULL);
	else
		pthread_detach(ring->watchdog);
	return aborted;
}

int gpu_ring_leave(struct gpu_ring *ring, struct error *err)
{
	if (!ring)
		return 0;
	if (ring->watched && !end_watchdog(ring)) /* the ring then remains the watchdog's */
		return ring->cuEventQuery(ring->last) == FOREIGN_PENDING
			       ? error_set(err, "NCCL hangs and cannot be aborted; set "
						"NCCL_P2P_DISABLE=1 or DSTRAIN_NCCL=no")
			       : 0;
	gpu_free(ring->gpu, ring->trial);
	gpu_event_free(ring->gpu, ring->last);
	pthread_cond_destroy(&ring->changed);
	pthread_mutex_destroy(&ring->lock);
	free(ring);
	return 0;
}

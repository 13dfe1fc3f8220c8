/* A rank in a worker process, of any kind: its connections and its reports to the orchestrator. */
#include "runtime/worker/rank.h"

#include <math.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/protocol/straggler.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/sock.h"
#include "runtime/agent/address.h"
#include "runtime/agent/cache_lease.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu_ring.h"
#include "runtime/job/job.h"

size_t rank_count_local(const struct rank *rank, uint32_t limit)
{
	const struct rank_env *env = rank->env;
	size_t count = 0;

	for (uint32_t i = 0; i < limit; i++)
		count += strcmp(env->peers[i].host, env->peers[rank->rank].host) == 0;
	return count;
}

void rank_warn(void *arg, const char *text)
{
	const struct rank *rank = arg;

	outbox_send_text(rank->env->outbox, CONTROL_WARNING, rank->rank, text);
}

static void relay_request(void *arg, int peer, int number, unsigned lost_mtu)
{
	const struct rank *rank = arg;

	outbox_send_number(rank->env->outbox, CONTROL_RELAY, rank->rank,
			   (uint64_t)peer << 32 | (uint64_t)number << 16 | (uint16_t)lost_mtu);
}

static void relay_report(void *arg, int peer)
{
	relay_request(arg, peer, CONTROL_RELAY_REPORT, 0);
}

void rank_init(struct rank *rank, const struct control_plan *plan, uint32_t index)
{
	struct net_relay *relay = &rank->relay_service;

	rank->rank = plan->first_rank + index;
	rank->listener = -1;
	memcpy(rank->key, plan->key, sizeof(rank->key));
	activity_computes(&rank->activity, 0);
	gate_init(&rank->gate, (size_t)plan->start_step);
	state_lock_init(&rank->state);
	pthread_mutex_init(&rank->net_lock, NULL);
	*relay = (struct net_relay){ .ask = relay_request, .report = relay_report, .arg = rank };
	relay->ports = xcalloc((size_t)plan->world * NET_STREAMS_MAX, sizeof(*relay->ports));
	relay->reported = xcalloc(plan->world, sizeof(*relay->reported));
}

void rank_take_relay(struct rank *rank, uint32_t world, uint64_t message)
{
	uint64_t peer = message >> 32, number = message >> 16 & UINT16_MAX;

	if (peer < world && number == CONTROL_RELAY_REPORT)
		rank->relay_service.reported[peer] = true;
	else if (peer < world && number < NET_STREAMS_MAX)
		rank->relay_service.ports[peer * NET_STREAMS_MAX + number] = (uint16_t)message;
}

struct net *rank_connect(struct rank *rank, struct error *err)
{
	const struct job *job = rank->env->job;
	const struct transport *transport = PART_AS(&job->transport, struct transport);
	const struct control_plan *plan = rank->env->plan;
	struct net_env env = { .rank = (int)rank->rank,
			       .world = (int)plan->world,
			       .job = plan->job,
			       .view = plan->view,
			       .listener = rank->listener,
			       .peers = rank->env->peers,
			       .hub = rank->env->hub,
			       .relay_service = &rank->relay_service,
			       .sent = &rank->sent,
			       /* The orchestrator detects dead workers: wait for living ones
				* without a limit. */
			       .timeout_s = INFINITY,
			       .silence_s = fmax(job->params.timeout_s,
						 sock_silence(plan->patience_s)) };
	struct net *net;

	if (transport->nccl) /* NCCL makes its own connections, which cannot use the relay */
		rank->relay_service.ask = NULL;
	memcpy(env.key, rank->key, sizeof(env.key));
	memory_wipe(rank->key, sizeof(rank->key));
	net = net_open(&job->transport, &env, err);
	memory_wipe(env.key, sizeof(env.key));
	return net;
}

/* Makes NCCL use the network of the transport between hosts. */
void rank_select_interface(const struct rank *rank)
{
	SCOPED_FREE char *interface = NULL;

	if (!job_uses_nccl(rank->env->job))
		return;
	interface = address_interface(rank->env->peers[rank->rank].address);
	if (interface)
		gpu_ring_use_interface(interface);
}

void rank_fail(const struct rank *rank, struct net *net, struct error *err)
{
	bool unsendable = err->kind == ERROR_UNSENDABLE;
	bool explains = unsendable || err->kind == ERROR_UNEVEN;
	struct control_failure failure = { .lost_peer = err->kind == ERROR_PEER || explains,
					   .explains = explains,
					   .unsendable = unsendable,
					   .killed = err->kind == ERROR_KILLED,
					   .diverged = err->kind == ERROR_DIVERGED,
					   .text = err->text };
	struct buf frame = { 0 };

	control_put_failure(&frame, rank->rank, &failure);
	outbox_send(rank->env->outbox, &frame);
	if (net)
		net_abort(net, err->text);
}

static void check_gpu(struct rank *rank)
{
	const double send_s = 5;
	struct error err;
	struct control_failure failure = { .killed = true, .text = err.text };
	struct buf frame = { 0 };

	if (gpu_watch_check(&rank->gpu_watch, &err) == 0)
		return;
	if (rank->gpu_watch.nccl_s == 0) {
		device_reject((size_t)rank->gpu_watch.gpu);
		failure.lost_gpu =
			device_count_usable() < rank_count_local(rank, rank->env->plan->world);
	}
	log_error("%s", err.text);
	control_put_failure(&frame, rank->rank, &failure);
	outbox_send(rank->env->outbox, &frame);
	outbox_wait(rank->env->outbox, 0, clock_now() + send_s);
	cache_lease_end();
	_exit(1);
}

void rank_watch(struct rank *rank, struct buf *frames)
{
	const struct activity *activity = &rank->activity;
	double collective = activity->collective, since = activity->since;
	struct straggler_state state = { .computes = activity->computes && collective < since,
					 .step = activity->step,
					 .seconds = clock_now() - fmax(since, collective) };

	check_gpu(rank);
	if (gpu_watch_is_late(&rank->gpu_watch)) {
		state.computes = true;
		state.seconds = rank->gpu_watch.waited_s;
		state.gpu = (uint32_t)rank->gpu_watch.gpu + 1;
	}
	if (state.seconds >= STRAGGLER_S || state.gpu)
		straggler_put(frames, rank->rank, &state);
}

void rank_await_start(const struct rank *rank, const struct control_ready *known)
{
	char none[] = "";
	struct control_ready ready = known ? *known : (struct control_ready){ 0 };
	struct buf frame = { 0 };

	ready.loss = none;
	control_put_ready(&frame, rank->rank, &ready);
	outbox_send(rank->env->outbox, &frame);
	rank->env->wait_start(rank->env->arg);
}

void rank_done(const struct rank *rank, size_t completed)
{
	outbox_send_number(rank->env->outbox, CONTROL_DONE, rank->rank, completed);
}

void rank_abort(struct rank *rank)
{
	struct net *net = rank->net;

	if (net)
		net_abort(net, "another rank failed or disconnected");
	gate_close(&rank->gate, 0, GATE_LEAVES);
}

void rank_drop(struct rank *rank, int peer)
{
	pthread_mutex_lock(&rank->net_lock);
	if (rank->net)
		net_drop(rank->net, peer);
	pthread_mutex_unlock(&rank->net_lock);
}

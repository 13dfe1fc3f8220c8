/* Brings up the workers: hello, plan, address exchange, checkpoint restore and START. */
#include "lib/base/scoped.h"
#include "lib/orchestrator/watch.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/restore.h"
#include "lib/orchestrator/stores.h"
#include "lib/orchestrator/supervise_env.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/programs.h"
#include "lib/rundir/progress.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

enum { MANY_CORES = 4 }; /* core count from which users expect several workers */

/* A channel other than `except` that has sent its hello; if there is none, `except`. Until kernels
 * differ, one stands for all. */
static const struct channel *reported(const struct watch *w, const struct channel *except)
{
	for (size_t i = 0; i < w->s->count; i++)
		if (&w->s->channels[i] != except && w->s->channels[i].hello.kernel)
			return &w->s->channels[i];
	return except;
}

int watch_take_hello(struct watch *w, struct channel *channel, const struct control_frame *frame,
		     struct error *err)
{
	struct control_plan plan = { 0 };

	if (channel->hello.digest)
		return error_set(err, "received a duplicate hello message (protocol error)");
	if (control_get_hello(&channel->hello, frame, err) < 0)
		return -1;
	w->s->plan_of(w->s->arg, (size_t)(channel - w->s->channels), &plan);
	if (channel_check_program(channel, plan.cache_dir ? plan.cache_dir : "CACHE", err) < 0) {
		memory_wipe(plan.key, sizeof(plan.key));
		return -1;
	}
	if (!w->kernels_differ)
		w->kernels_differ = channel_compare(reported(w, channel), channel);
	control_put_plan(&channel->out, &plan);
	memory_wipe(plan.key, sizeof(plan.key));
	channel->left = false;
	return 0;
}

/* Logs that multi-core hosts without a `slots` setting run only one worker. */
static void report_slots(const struct watch *w)
{
	const struct channel *first = NULL;
	size_t count = 0;

	for (size_t i = 0; i < w->s->count; i++) {
		const struct channel *channel = &w->s->channels[i];

		if (!channel->host->one_slot || channel->hello.cores < MANY_CORES)
			continue;
		first = first ? first : channel;
		count++;
	}
	if (count == 1)
		log_info("'%s' has %u cores and no `slots` setting; running one worker that uses "
			 "all cores",
			 first->host->name, first->hello.cores);
	else if (count > 1)
		log_info("'%s' (%u cores) and %zu more hosts have no `slots` setting; running one "
			 "worker per host, using all cores",
			 first->host->name, first->hello.cores, count - 1);
}

static void send_peers(struct watch *w)
{
	SCOPED_FREE struct control_address *peers = xcalloc(w->s->world, sizeof(*peers));
	SCOPED_BUF struct buf frame = { 0 };

	for (uint32_t i = 0; i < w->s->world; i++)
		peers[i] = w->rank_states[i].address; /* borrowed */
	control_put_peers(&frame, peers, w->s->world);
	watch_send_all(w, &frame);
}

int watch_take_listening(struct watch *w, struct channel *channel, struct watch_rank *state,
			 const struct control_frame *frame, struct error *err)
{
	if (state->listening)
		return error_set(err, "rank %u reported its address twice (protocol error)",
				 frame->rank);
	if (control_get_address(&state->address, frame, err) < 0)
		return -1;
	free(state->address.host);
	state->address.host = xstrdup(channel->host->name);
	state->address.public_port = host_public(channel->host, "", state->address.port).port;
	state->listening = true;
	log_debug("rank %u on '%s', pid %u, listens on %s port %u", frame->rank,
		  state->address.host, channel->hello.pid, state->address.address,
		  state->address.port);
	if (++w->listening == w->s->world) {
		report_slots(w);
		send_peers(w);
	}
	return 0;
}

/* The weights of adopted workers may be unsaved for any time. */
static void start_timer(struct watch *w)
{
	struct supervise_timer *timer = &w->s->timer;

	if (w->s->restore_dir || !w->s->restore)
		timer->saved_s = progress_elapsed(w->s->progress);
	else if (!timer->begun)
		timer->saved_s = -INFINITY;
	*timer = (struct supervise_timer){ .begun = true, .saved_s = timer->saved_s };
	w->saved = timer->saved_s;
}

static void start_ranks(struct watch *w)
{
	struct error err;

	if ((w->s->admit && w->s->admit(w->s->begun_arg, &err) < 0) ||
	    (w->s->programs && programs_begin(w->s->programs, w->s->world, &err) < 0)) {
		watch_fail_here(w, &err);
		return;
	}
	w->started = true;
	if (w->s->progress)
		start_timer(w);
	w->halt.ends = w->s->seconds > 0 ? clock_now() + w->s->seconds : 0;
	for (size_t i = 0; w->s->until && i < w->s->count; i++)
		control_put_number(&w->s->channels[i].out, CONTROL_UNTIL, 0, w->s->until);
	if (w->s->stores && w->s->collect->store)
		stores_start(w->s->stores, w->s);
	else
		watch_broadcast(w, CONTROL_START);
	if (w->s->elastic && w->s->elastic->begun && w->s->progress)
		w->s->elastic->begun(w->s->elastic->arg,
				     progress_totals(w->s->progress).parameters == 0);
	if (!w->s->begun)
		return;
	for (size_t i = 0; i < w->s->count; i++)
		channel_push(&w->s->channels[i]);
	heartbeat_away(w->s->heartbeat); /* the disk may be slow */
	w->s->begun(w->s->begun_arg);
	heartbeat_back(w->s->heartbeat);
}

void watch_restore(struct watch *w)
{
	struct error err;
	int status;

	if (!w->restore || w->broken)
		return;
	status = restore_send(w->restore, &err);
	if (status == 0)
		return;
	restore_free(w->restore);
	w->restore = NULL;
	if (status < 0)
		watch_fail_here(w, &err);
	else
		start_ranks(w);
}

static uint32_t count_replicas(const struct watch *w, const struct control_ready *ready)
{
	return ready->replicas ? ready->replicas : w->s->world;
}

static void begin_training(struct watch *w, const struct control_ready *ready)
{
	log_warn_lines(ready->notes, LOG_ONCE);
	w->s->collect->ranks = w->s->world;
	w->s->collect->likeness.world = count_replicas(w, ready);
	w->s->collect->likeness.steps_per_epoch = ready->steps_per_epoch;
	w->s->collect->likeness.samples = ready->samples;
	w->asynchronous = ready->asynchronous;
	progress_begin(w->s->progress, ready);
}

static int note_selection(struct watch *w, uint32_t rank, const struct control_ready *ready,
			  struct error *err)
{
	struct restore_rank *noted;

	if (!w->restore_ranks)
		w->restore_ranks = xcalloc(w->s->world, sizeof(*w->restore_ranks));
	noted = &w->restore_ranks[rank];
	noted->replica = ready->replicas ? ready->replica : rank;
	if (!ready->selection[0])
		return 0;
	noted->selection = json_parse(ready->selection, strlen(ready->selection), err);
	return noted->selection ? 0 : error_prefix(err, "malformed selection (protocol error)");
}

static int use_stores(struct watch *w, struct error *err)
{
	struct stores *stores = w->s->stores;
	int status;

	if (!stores || (w->checkpoint_bytes < STORES_LEAST_BYTES && !stores->backup))
		return 0;
	heartbeat_away(w->s->heartbeat);
	status = stores_begin(stores, w->s, w->restore, err);
	heartbeat_back(w->s->heartbeat);
	for (size_t i = 0; status > 0 && i < w->s->count; i++)
		restore_refer(w->restore, i);
	return status;
}

static void restore_or_start(struct watch *w, const struct control_ready *ready)
{
	const struct supervise *s = w->s;
	struct restore_env env = { .channels = s->channels,
				   .count = s->count,
				   .world = count_replicas(w, ready),
				   .ranks = w->restore_ranks,
				   .heartbeat = s->heartbeat,
				   .dir = s->restore_dir,
				   .manifest = s->restore };
	bool is_first = s->progress && !s->timer.begun && (s->restore_dir || !s->restore);
	struct error err;

	if (is_first && collect_check_space(s->collect, w->checkpoint_bytes, &err) < 0) {
		watch_fail_here(w, &err);
		return;
	}
	if (s->restore_dir)
		w->restore = restore_new(&env);
	else if (s->restore && s->personal)
		w->restore = restore_new_private(&env, s->collect->dir);
	if (use_stores(w, &err) < 0)
		watch_fail_here(w, &err);
	else if (!w->restore)
		start_ranks(w);
}

int watch_take_ready(struct watch *w, struct watch_rank *state, const struct control_frame *frame,
		     struct error *err)
{
	struct control_ready ready;

	if (state->ready || control_get_ready(&ready, frame, err) < 0)
		return state->ready
			       ? error_set(err, "rank %u reported ready twice (protocol error)",
					   frame->rank)
			       : -1;
	if (note_selection(w, frame->rank, &ready, err) < 0) {
		control_ready_release(&ready);
		return -1;
	}
	state->ready = true;
	w->checkpoint_bytes += ready.checkpoint_bytes;
	if (w->s->progress)
		progress_rank(w->s->progress, frame->rank, &ready);
	if (++w->ready == w->s->world) {
		if (w->s->progress)
			begin_training(w, &ready);
		restore_or_start(w, &ready);
	}
	control_ready_release(&ready);
	return 0;
}

/* Continues a command without its lost hosts. */
#include "lib/orchestrator/drop.h"

#include <math.h>
#include <signal.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/failure.h"
#include "lib/orchestrator/watch.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/progress.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

/* A run of a command has one worker for each rank, so channels and ranks have the same numbers. */
static bool all_survive(const struct watch *w)
{
	bool all = w->s->script.continues && w->s->elastic && w->s->elastic->dropped;

	for (uint32_t rank = 0; all && rank < w->s->world; rank++)
		all = w->rank_states[rank].survives;
	return all;
}

bool drop_defers_restart(const struct watch *w)
{
	return all_survive(w) && !w->checkpointed;
}

static void mark_host(const struct watch *w, const struct host *host, bool *leaves)
{
	for (size_t i = 0; i < w->s->count; i++)
		leaves[i] |= w->s->channels[i].host == host;
}

/* Returns why the ranks that remain cannot continue, or NULL. */
static const char *find_obstacle(const struct watch *w, const bool *leaves)
{
	size_t left = 0;

	for (size_t i = 0; i < w->s->count; i++) {
		bool stays = !leaves[i] && !w->s->channels[i].dropped;

		if (stays && w->rank_states[i].failed)
			return "another rank has failed too";
		left += stays;
	}
	if (leaves[0])
		return "that includes rank 0";
	return left < w->s->script.fewest ? "fewer ranks remain than --ranks requires" : NULL;
}

static void drop_rank(struct watch *w, uint32_t rank)
{
	struct channel *channel = &w->s->channels[rank];
	struct watch_rank *state = &w->rank_states[rank];
	SCOPED_BUF struct buf frame = { 0 };
	struct error err;

	channel->dropped = channel->failed = channel->ended = true;
	channel->behind = false;
	channel->outage = OUTAGE_NONE;
	channel->beat.idle_s = INFINITY;
	w->done += !state->done;
	w->held += !state->held;
	state->done = state->held = true;
	w->s->collect->ranks = w->s->world - ++w->dropped;
	control_put_number(&frame, CONTROL_DROP, 0, rank);
	watch_send_all(w, &frame);
	if (progress_drop(w->s->progress, rank, &err) < 0)
		watch_fail_here(w, &err);
}

/* Workers that cannot be reached exit by themselves, when they miss the heartbeats. */
static void drop_host(struct watch *w, struct channel *first, const char *why)
{
	size_t count = first->host->slots;
	bool reachable = !first->cut && !failure_is_silent(w, first) && !first->status.reason[0];

	for (size_t i = 0; i < count; i++)
		drop_rank(w, first[i].first_rank);
	for (size_t i = 0; i < w->s->count; i++)
		channel_push(&w->s->channels[i]);
	if (reachable)
		channels_kill(first, count);
	for (size_t i = 0; i < count; i++) {
		channel_end_input(&first[i]);
		if (!first[i].gone)
			process_kill(&first[i].process, SIGKILL);
	}
	w->s->abandon(w->s->arg, first);
	w->s->elastic->dropped(w->s->elastic->arg, first->host, why,
			       progress_totals(w->s->progress).step);
}

static bool is_lost(const struct watch *w, size_t i)
{
	const struct channel *channel = &w->s->channels[i];

	return !channel->dropped &&
	       (w->rank_states[i].killed ||
		(channel->failed && (channel->ended || failure_is_silent(w, channel))));
}

static void lose_host(struct watch *w, struct channel *lost)
{
	const struct supervise_elastic *elastic = w->s->elastic;
	struct channel *first = lost;
	SCOPED_BUF struct buf why = { 0 };

	if (w->rank_states[lost->first_rank].killed) {
		buf_addf(&why, "%s", w->failure.text);
		elastic->lost(elastic->arg, lost->host, true, w->failure.text);
	} else {
		if (lost->ended)
			channel_reap(lost, clock_now() + FAILURE_REAP_S);
		failure_describe(lost, &why);
		failure_lose(w, lost);
	}
	while (first > w->s->channels && first[-1].host == lost->host)
		first--;
	drop_host(w, first, buf_text(&why));
}

bool drop_lost(struct watch *w)
{
	SCOPED_FREE bool *leaves = xcalloc(w->s->count, sizeof(*leaves));
	const char *obstacle;
	bool any = false;

	if (w->own_failure || w->broken || !all_survive(w))
		return false;
	for (size_t i = 0; i < w->s->count; i++)
		if (is_lost(w, i)) {
			mark_host(w, w->s->channels[i].host, leaves);
			any = true;
		}
	obstacle = any ? find_obstacle(w, leaves) : NULL;
	if (obstacle)
		log_warn("cannot continue after the loss of a host, because %s", obstacle);
	if (obstacle || !any)
		return false;
	w->failed = w->cut = 0;
	w->peer_failure = w->explained = false;
	w->failing = NULL;
	for (size_t i = 0; i < w->s->count; i++)
		if (is_lost(w, i))
			lose_host(w, &w->s->channels[i]);
	return true;
}

void drop_reclaimed(struct watch *w)
{
	for (size_t i = 0; i < w->s->count; i++) {
		struct channel *channel = &w->s->channels[i];
		SCOPED_FREE bool *leaves = NULL;

		if (channel->unwanted == 0 || channel->dropped || w->halt.holding ||
		    w->saves_on_signal || !all_survive(w))
			continue;
		leaves = xcalloc(w->s->count, sizeof(*leaves));
		mark_host(w, channel->host, leaves);
		if (!find_obstacle(w, leaves))
			drop_host(w, channel, NULL);
	}
}

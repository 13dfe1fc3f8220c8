/*
 * Supervises started workers from their hello to their exit. A single thread polls the streams of
 * all workers and the user's signals. Phases follow the reports of the ranks: all listening -> send
 * them their peers; all ready -> send the checkpoint to restore, and START; all done -> let them
 * exit.
 */
#include "lib/orchestrator/supervise.h"

#include <math.h>
#include <poll.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/drop.h"
#include "lib/orchestrator/failure.h"
#include "lib/orchestrator/halt.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/restore.h"
#include "lib/orchestrator/stall.h"
#include "lib/orchestrator/status.h"
#include "lib/orchestrator/stores.h"
#include "lib/orchestrator/watch.h"
#include "lib/protocol/control.h"
#include "lib/provision/outputs/outputs.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/programs.h"
#include "lib/rundir/progress.h"
#include "lib/system/backlog.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define BLOCKED_S 20.0 /* time without a poll after which the status is stale */
#define SLICE_S	  0.1  /* seconds of handling messages between two checks for silent workers */
#define BREAK_S	  30.0 /* time for workers to keep the state of their ranks */
#define LEAVE_S	  2.0  /* time for workers to exit by themselves */
#define ABORT_S	  1.0  /* the same after an abort */

#define PAUSE_S 50e-6 /* least time between polls, per worker */

#define SENDING 5  /* checkpoints are under way for at most a fifth of the time */
#define SAVING	20 /* checkpoint.max_interval costs at most a twentieth of the time */

enum { POLL_MS = 20 }; /* poll timeout while workers exit */
enum { FEW_WORKERS = 8, BULK_BYTES = 4096 };

/* Handles the received frames of a worker, until SLICE_S after the last poll. */
static void take_all(struct watch *w, struct channel *channel)
{
	struct control_frame frame;
	struct error err;
	int status = 0;

	channel->behind = false;
	if (channel->dropped || (channel->left && w->breaking)) /* the next view takes its hello */
		return;
	while (!w->broken && !(channel->left && channel->hello.digest) && !channel->behind &&
	       (status = control_next(&channel->reader, &frame, &err)) > 0) {
		status = watch_take(w, channel, &frame, &err);
		if (status < 0)
			break;
		channel->behind = clock_now() > w->polled + SLICE_S;
	}
	if (status < 0) {
		channel->failed = true;
		watch_fail_worker(w, channel, &err);
	}
}

/* True while ranks train in steps of dstrain's: a script may train by itself. */
static bool has_checkpoints(const struct watch *w)
{
	return w->started && w->s->progress && !w->s->programs &&
	       progress_totals(w->s->progress).parameters > 0;
}

/* Pauses if other hosts are to take part, but not while a checkpoint is long on its way. */
static void apply_changes(struct watch *w)
{
	const struct supervise_elastic *elastic = w->s->elastic;
	const struct collect *collect = w->s->collect;
	enum supervise_pause pause;
	bool sends;

	if (!elastic || !elastic->pauses ||
	    !(w->s->script.restarts ? w->started : has_checkpoints(w)) || w->halt.holding ||
	    w->halt.abort)
		return;
	sends = collect->pending_count && collect->last_step == w->complete && !w->saver.count;
	w->complete = collect->last_step;
	if (sends)
		return;
	pause = elastic->pauses(elastic->arg, drop_defers_restart(w));
	w->checkpointed = false;
	w->leaving = pause == SUPERVISE_LEAVE;
	if (pause != SUPERVISE_CONTINUE)
		halt_pause(&w->halt, w->halt.usual_s);
}

/* Makes all ranks hold if a signal, a control client or the time limit ends the run. Measurements
 * have nothing to save: a signal aborts them. */
static void handle_halt(struct watch *w)
{
	halt_take_signal(&w->halt, w->started && !w->s->measured);
	apply_changes(w);
	if (stall_follow_stop(w) || w->holding || !halt_is_due(&w->halt))
		return;
	if (!w->saving) /* else they hold already */
		watch_broadcast(w, CONTROL_HOLD);
	w->holding = true;
}

/* Restarts the timer when a checkpoint is on disk. Failed writes are not part of its cost. */
static void time_checkpoint(struct watch *w)
{
	struct supervise_timer *timer = &w->s->timer;
	struct watch_arrival *arrival = &w->arrival;
	double transfer_s = clock_now() - arrival->at;

	if (!arrival->step || arrival->timed || arrival->step != w->s->collect->last_step)
		return;
	arrival->timed = true;
	w->saved = timer->saved_s = arrival->elapsed_s;
	if (w->saver.failed >= arrival->at)
		return;
	timer->transfer_s = fmin(transfer_s, timer->latest_s); /* one outage does not count */
	timer->latest_s = transfer_s;
	timer->cost_s = timer->transfer_s -
			(progress_totals(w->s->progress).times.step_s - arrival->steps_s);
}

/* Slow checkpoints are rarer. */
static double save_interval(const struct supervise *s)
{
	double seconds = s->save_s > 0 ? s->save_s : INFINITY;

	if (s->collect->lost_step > s->collect->last_step)
		return 0;
	if (s->max_interval_s > 0)
		seconds = fmin(seconds, fmax(s->max_interval_s, SAVING * s->timer.cost_s));
	return fmax(seconds, SENDING * s->timer.transfer_s);
}

/* Makes all ranks hold if a checkpoint is due. */
static void handle_save(struct watch *w)
{
	if (!has_checkpoints(w))
		return;
	if (w->s->collect->store)
		backup_poll(w->s->stores->backup, progress_totals(w->s->progress).step);
	time_checkpoint(w);
	if (w->holding || w->saving || w->s->stepped == 0 || w->s->collect->pending_count ||
	    w->saver.count ||
	    /* A rank may not have come to it yet. */
	    (w->due > w->s->collect->last_step && w->due > w->s->collect->lost_step) ||
	    progress_elapsed(w->s->progress) < w->saved + save_interval(w->s))
		return;
	watch_broadcast(w, CONTROL_HOLD);
	w->saving = true;
	w->saved = progress_elapsed(w->s->progress);
}

static void retry_writes(struct watch *w)
{
	struct error err;

	if (!backlog_retry(&w->unwritten))
		w->unwritten.text[0] = '\0';
	if (saver_retry(&w->saver, &err) < 0)
		watch_fail_here(w, &err);
}

static void stop_by_server(void *arg, double grace_s, bool now)
{
	struct watch *w = arg;

	halt_ask(&w->halt, w->started, grace_s, now);
	handle_halt(w);
}

static const char *name_of_work(const struct watch *w)
{
	if (w->s->measured || w->probed > w->s->stepped)
		return "probing";
	return w->s->programs && w->s->stepped == 0 ? "running" : "training";
}

static const char *state_of(const struct watch *w, const struct channel *channel,
			    const struct watch_rank *state)
{
	if (channel->ended || channel->failed)
		return "ended";
	if (failure_is_silent(w, channel) || channel->outage != OUTAGE_NONE)
		return "silent";
	if (state->done)
		return "done";
	if (!channel->hello.digest)
		return "starting";
	if (state->suspended)
		return "suspended";
	if (w->started)
		return name_of_work(w);
	return state->ready ? "ready" : "loading";
}

static const char *state_of_run(const struct watch *w)
{
	if (halt_is_due(&w->halt) || w->halt.abort)
		return "stopping";
	if (w->s->measured)
		return "probing";
	return w->started ? name_of_work(w) : "starting";
}

static void report_status(void *arg, struct json *out)
{
	const struct watch *w = arg;
	const char *unsaved = w->saver.count ? w->saver.why.text : w->unwritten.text;
	struct json *ranks = json_array_new();

	json_add_text(out, "state", state_of_run(w));
	if (w->s->programs) {
		struct progress_totals totals = programs_totals(w->s->programs);

		status_add_totals(out, &totals);
		json_add_real(out, "rank_batch", w->rank_batch);
	} else if (w->s->progress) {
		struct progress_totals totals = progress_totals(w->s->progress);

		status_add_totals(out, &totals);
		json_add_count(out, "checkpoint_step", w->s->collect->last_step);
	}
	for (size_t i = 0; i < w->s->count; i++) {
		const struct channel *channel = &w->s->channels[i];

		for (uint32_t rank = channel->first_rank;
		     rank < channel->first_rank + channel->ranks; rank++)
			status_add_rank(ranks, rank, channel,
					state_of(w, channel, &w->rank_states[rank]));
	}
	json_add(out, "ranks", ranks);
	if (w->stop.saves)
		json_add_count(json_add_object(out, "saving"), "bytes", w->stop.bytes);
	if (unsaved[0]) {
		json_add_text(out, "advice", unsaved);
		json_add_text(out, "unsaved", unsaved);
	} else if (w->polled > 0 && clock_now() > w->polled + BLOCKED_S) {
		json_add_text(out, "state", "silent");
		json_add_text(out, "stale", "the orchestrator is blocked on a disk or a host");
		json_add_real(out, "stale_s", clock_now() - w->polled);
	}
	if (w->s->elastic && w->s->elastic->add_status)
		w->s->elastic->add_status(w->s->elastic->arg, out);
}

/* A poll visits every worker, so one poll per message would take quadratic time. Lets short
 * messages accumulate, unless data is being transferred or a failure awaits its cause. */
static void limit_poll_rate(const struct watch *w)
{
	double left_s = w->polled + PAUSE_S * (double)w->s->count - clock_now();

	if (w->s->count > FEW_WORKERS && !w->transfers && w->failed == 0 && left_s > 0)
		clock_sleep(left_s);
}

static void poll_once(struct watch *w)
{
	size_t count = w->s->count * CHANNEL_POLLS;
	double until = heartbeat_beat(w->s->heartbeat);
	int polled;

	for (size_t i = 0; i < w->s->count; i++) {
		channel_polls(&w->s->channels[i], &w->polls[i * CHANNEL_POLLS]);
		w->transfers |= w->s->channels[i].behind || w->s->channels[i].out.length > 0;
		if (w->s->channels[i].behind)
			until = 0;
	}
	limit_poll_rate(w);
	w->polls[count] = (struct pollfd){ .fd = stop_fd(), .events = POLLIN };
	control_server_polls(w->s->server, &w->polls[count + 1]);
	if (w->failed != 0 && w->failed + FAILURE_BLAME_S < until)
		until = w->failed + FAILURE_BLAME_S;
	polled = poll(w->polls, count + 1 + CONTROL_SERVER_POLLS, clock_poll_ms(until));
	w->polled = clock_now(); /* taken first, as writing a checkpoint to disk may take long */
	w->moved = w->transfers = false;
	if (polled < 0)
		return;
	for (size_t i = 0; i < count; i++)
		w->moved |= w->polls[i].revents != 0;
	for (size_t i = 0; i < w->s->count; i++) {
		struct channel *channel = &w->s->channels[i];
		size_t before = channel->reader.in.length;

		channel_move(channel, &w->polls[i * CHANNEL_POLLS]);
		w->transfers |= channel->reader.in.length >= before + BULK_BYTES;
		take_all(w, channel);
	}
	if (w->started && w->s->programs)
		watch_show_programs(w);
	else if (w->started && w->s->progress)
		progress_server(w->s->progress, w->s->server);
	control_server_move(w->s->server, &w->polls[count + 1]);
}

/* Transfers pending messages in both directions. False: no worker is left. */
static bool move_rest(struct watch *w, bool *unsent)
{
	bool open = false;

	*unsent = false;
	for (size_t i = 0; i < w->s->count; i++)
		channel_polls(&w->s->channels[i], &w->polls[i * CHANNEL_POLLS]);
	poll(w->polls, w->s->count * CHANNEL_POLLS, POLL_MS);
	for (size_t i = 0; i < w->s->count; i++) {
		struct channel *channel = &w->s->channels[i];

		channel_move(channel, &w->polls[i * CHANNEL_POLLS]);
		open |= channel->ended && channel_read_log(channel);
		if (channel->ended || channel->left || channel->detached ||
		    (channel->failed && (w->breaking || failure_is_silent(w, channel))))
			continue;
		open = true;
		*unsent |= channel->out.length > 0;
	}
	return open;
}

/* Waits for workers to exit, while reading their output; then kills the others. */
static void supervise_leave(struct watch *w, bool abort)
{
	double deadline = clock_now() + (!abort		   ? LEAVE_S
					 : w->halt.holding ? halt_leave_s(&w->halt)
							   : ABORT_S);
	bool unsent, closed = false;

	for (size_t i = 0; i < w->s->count; i++)
		w->s->channels[i].behind = false; /* no more frames are handled */
	if (abort)
		watch_broadcast(w, CONTROL_ABORT);
	while (move_rest(w, &unsent) && clock_now() < deadline) {
		if (unsent || closed)
			continue;
		closed = true;
		for (size_t i = 0; i < w->s->count; i++)
			if (!w->s->channels[i].left)
				channel_end_input(&w->s->channels[i]);
	}
	deadline = clock_now() + FAILURE_REAP_S;
	for (size_t i = 0; i < w->s->count; i++)
		if (!w->s->channels[i].left)
			channel_reap(&w->s->channels[i], w->s->channels[i].ended ? deadline : 0);
	/* move_rest does not wait for stderr, whose end may have arrived since. */
	for (size_t i = 0; i < w->s->count; i++)
		if (w->s->channels[i].ended)
			channel_read_log(&w->s->channels[i]);
	channels_kill(w->s->channels, w->s->count);
}

/* True if a worker still has to leave its view. */
static bool some_stay(const struct watch *w)
{
	for (size_t i = 0; i < w->s->count; i++) {
		const struct channel *channel = &w->s->channels[i];

		if (!channel->left && !channel->ended && !channel->failed &&
		    !failure_is_silent(w, channel))
			return true;
	}
	return false;
}

/* Makes the workers that answer leave their view, with the state of their ranks. */
static void break_view(struct watch *w)
{
	double deadline = clock_now() + BREAK_S;
	SCOPED_BUF struct buf frame = { 0 };

	w->breaking = true;
	w->failed = 0;
	w->halt.abort = false; /* it would end this, too */
	control_put_number(&frame, CONTROL_BREAK, 0, UINT64_MAX);
	for (size_t i = 0; i < w->s->count; i++)
		if (!w->s->channels[i].left && !w->s->channels[i].failed)
			buf_add(&w->s->channels[i].out, frame.data, frame.length);
	while (some_stay(w) && !w->broken && !w->halt.abort && clock_now() < deadline) {
		poll_once(w);
		halt_take_signal(&w->halt, true);
	}
	for (size_t i = 0; i < w->s->count; i++) { /* further ones were lost meanwhile */
		struct channel *channel = &w->s->channels[i];

		if (channel->left || channel->failed ||
		    !(channel->ended || failure_is_silent(w, channel)))
			continue;
		if (channel->ended)
			channel_reap(channel, clock_now() + FAILURE_REAP_S);
		failure_lose(w, channel);
	}
}

/* True if the workers are to keep their state after this end. Once the grace time after a request
 * to stop has passed, there is no time to save it. */
static bool keeps_state(const struct watch *w, enum supervise_end end)
{
	if (!w->s->elastic || !w->s->progress || w->s->programs || w->broken || w->s->diverged)
		return false;
	if (end == SUPERVISE_ABORTED)
		return !w->started || !stop_signal();
	return end == SUPERVISE_LOST || end == SUPERVISE_FAILED;
}

static bool is_state_kept(const struct watch *w)
{
	for (size_t i = 0; i < w->s->count; i++)
		if (w->s->channels[i].left && !w->s->channels[i].failed &&
		    w->s->channels[i].kept_count > 0)
			return true;
	return false;
}

/* If no worker has reported its state, spares those that may hold it behind a broken connection. */
static void detach_holders(struct watch *w)
{
	bool inherited = w->s->restore && !w->s->restore_dir;

	if ((!has_checkpoints(w) && !inherited) || is_state_kept(w))
		return;
	for (size_t i = 0; i < w->s->count; i++) {
		struct channel *channel = &w->s->channels[i];

		if ((channel->failed || !channel->left) &&
		    (!channel->gone || channel->status.reason[0]))
			channel_detach(channel);
	}
}

static enum supervise_end watch(struct watch *w, struct error *err)
{
	struct progress_totals totals;

	/* A failure counts even if all ranks then end. */
	while ((w->done < w->s->world || w->own_failure) &&
	       !(w->leaving && !some_stay(w) && w->failed == 0)) {
		poll_once(w);
		watch_restore(w);
		failure_detect(w);
		drop_reclaimed(w);
		eviction_insist(w->s->channels, w->s->count);
		handle_halt(w);
		retry_writes(w);
		handle_save(w);
		stall_check(w);
		if (w->s->outputs)
			outputs_poll(w->s->outputs,
				     w->s->stepped > 0 ? progress_totals(w->s->progress).step : 0);
		if (halt_aborts(&w->halt, err)) {
			stall_explain(w, err);
			return SUPERVISE_ABORTED;
		}
		if (failure_is_certain(w) && !drop_lost(w))
			return failure_blame(w, err);
	}
	if (w->s->programs && w->s->progress &&
	    progress_settle(w->s->progress, UINT64_MAX, err) < 0)
		return SUPERVISE_FAILED;
	if (w->s->programs || !w->s->progress)
		return w->halt.holding ? SUPERVISE_STOPPED : SUPERVISE_DONE;
	totals = progress_totals(w->s->progress);
	return (w->halt.holding || (w->s->until && totals.step == w->s->until)) &&
			       totals.step < totals.steps
		       ? SUPERVISE_STOPPED
		       : SUPERVISE_DONE;
}

/* Waits for the disk to take the checkpoints in memory, unless workers keep newer weights and none
 * of them can be the best. A failure does not replace an earlier one. */
static enum supervise_end save_rest(struct watch *w, enum supervise_end end, struct error *err)
{
	struct error why;

	if (w->saver.count && is_state_kept(w) &&
	    progress_best(w->s->progress, UINT64_MAX).step <= w->s->collect->last_step)
		saver_release(&w->saver);
	if (saver_wait(&w->saver, &why) == 0) {
		if (!w->s->collect || w->s->collect->lost_step <= w->s->collect->last_step)
			return end;
		error_set(&why, "cannot sync the last checkpoint to '%s'", w->s->collect->dir);
	}
	if (end != SUPERVISE_DONE && end != SUPERVISE_STOPPED) {
		log_warn("%s", why.text);
		return end;
	}
	*err = why;
	return SUPERVISE_FAILED;
}

enum supervise_end supervise(struct supervise *s, struct error *err)
{
	struct watch w = { .s = s,
			   .halt = { .usual_s = s->grace_s > 0 ? s->grace_s : HALT_GRACE_S,
				     .launched = s->programs,
				     .patient = s->grace_s == 0 } };
	const struct control_handlers handlers = { .status = report_status,
						   .stop = stop_by_server,
						   .arg = &w };
	enum supervise_end end;

	w.saver = (struct saver){ .collect = s->collect,
				  .heartbeat = s->heartbeat,
				  .halt = &w.halt,
				  .alerts = s->alerts };
	w.rank_states = xcalloc(s->world, sizeof(*w.rank_states));
	w.polls = xcalloc(s->count * CHANNEL_POLLS + 1 + CONTROL_SERVER_POLLS, sizeof(*w.polls));
	control_handlers(s->server, &handlers);
	if (s->programs)
		control_restart(s->server, "");
	end = watch(&w, err);
	if (end == SUPERVISE_LOST && s->elastic && s->programs)
		control_restart(s->server, err->text);
	if (keeps_state(&w, end)) {
		break_view(&w);
		watch_settle(&w);
		if (end != SUPERVISE_FAILED)
			detach_holders(&w);
	}
	supervise_leave(&w, end != SUPERVISE_DONE && end != SUPERVISE_STOPPED);
	watch_echo(&w, true);
	end = save_rest(&w, end, err);
	if (w.halt.abort || (w.halt.holding && !w.halt.patient && stop_signal()))
		s->stop_deadline = w.halt.abort ? clock_now() : w.halt.deadline;
	s->script.exited_cleanly = w.done == s->world && !w.interrupted &&
				   (s->programs || !w.holding || has_checkpoints(&w));
	for (uint32_t i = 0; i < s->world; i++)
		control_address_release(&w.rank_states[i].address);
	restore_free(w.restore);
	for (uint32_t i = 0; w.restore_ranks && i < w.s->world; i++)
		json_free(w.restore_ranks[i].selection);
	free(w.restore_ranks);
	free(w.rank_states);
	free(w.polls);
	return end;
}

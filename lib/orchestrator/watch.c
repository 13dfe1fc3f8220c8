/* Dispatches the messages of workers, handles those sent during training, and records failures. */
#include "lib/orchestrator/watch.h"

#include <math.h>

#include "lib/base/mask.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/supervise_env.h"
#include "lib/protocol/class_scores.h"
#include "lib/rundir/progress.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

void watch_fail(struct watch *w)
{
	if (w->failed == 0)
		w->failed = clock_now();
}

void watch_fail_here(struct watch *w, const struct error *why)
{
	if (!w->own_failure) {
		w->failure = *why;
		w->failing = NULL;
	}
	w->own_failure = w->broken = true;
	watch_fail(w);
}

/* True if the error of a worker only keeps its host from joining an elastic run. A script that
 * trains by itself reports no steps. */
static bool is_rejected(struct watch *w, const struct channel *channel, const char *why)
{
	const struct supervise *s = w->s;

	if (!s->elastic || !s->elastic->rejected || s->stepped > 0 ||
	    (w->started &&
	     (s->programs || !s->progress || progress_totals(s->progress).parameters == 0)))
		return false;
	return s->elastic->rejected(s->elastic->arg, channel->host, why);
}

/* Keeps the most significant failure: an error, then a host that cannot join or a killed program,
 * then a rank's reason for leaving, then a lost peer. */
static void watch_record(struct watch *w, struct channel *channel, uint32_t rank,
			 const struct control_failure *failure)
{
	bool own = !failure->lost_peer && !(failure->killed && w->s->elastic), rejected;
	bool outranks = failure->killed || !w->peer_failure || (failure->explains && !w->explained);
	struct error why;

	error_set(&why, "rank %u on '%s': %s", rank, channel->host->name, failure->text);
	rejected = own && !failure->diverged && is_rejected(w, channel, why.text);
	if (!w->own_failure && (own || (!w->rejected && outranks))) {
		w->failure = why;
		w->failure.kind = failure->killed ? ERROR_KILLED : ERROR_OWN;
		w->failing = channel;
		w->s->nonfinite = failure->diverged || failure->unsendable;
	}
	if (failure->lost_gpu && w->s->elastic && w->s->elastic->lost_gpu)
		w->s->elastic->lost_gpu(w->s->elastic->arg, channel->host);
	w->rank_states[rank].failed = true;
	w->rank_states[rank].killed |= failure->killed;
	w->rejected |= rejected;
	w->s->diverged |= failure->diverged || (failure->unsendable && w->s->decided);
	w->explained |= failure->killed || failure->explains;
	w->own_failure |= own && !rejected;
	w->peer_failure |= !own || rejected;
	watch_fail(w);
}

void watch_fail_worker(struct watch *w, struct channel *channel, const struct error *why)
{
	struct error copy = *why;

	watch_record(w, channel, channel->first_rank,
		     &(struct control_failure){ .text = copy.text });
}

void watch_send_all(struct watch *w, const struct buf *frames)
{
	for (size_t i = 0; i < w->s->count; i++)
		if (!w->s->channels[i].ended && !w->s->channels[i].left &&
		    !w->s->channels[i].detached)
			buf_add(&w->s->channels[i].out, frames->data, frames->length);
}

void watch_broadcast(struct watch *w, enum control_type type)
{
	SCOPED_BUF struct buf frame = { 0 };

	control_put(&frame, type, 0, NULL, 0);
	watch_send_all(w, &frame);
}

static int take_step(struct watch *w, const struct control_frame *frame, struct error *err)
{
	struct control_step step;

	if (control_get_step(&step, frame, err) < 0)
		return -1;
	w->s->stepped = clock_now();
	step.step += w->s->steps_before;
	if ((frame->type == CONTROL_STEP ? progress_step : progress_eval)(
		    w->s->progress, frame->rank, &step, err) < 0)
		watch_fail_here(w, err);
	return 0;
}

void watch_settle(struct watch *w)
{
	uint64_t kept = 0;
	struct error err;

	for (size_t i = 0; i < w->s->count; i++) {
		const struct channel *channel = &w->s->channels[i];

		for (uint32_t k = 0; channel->left && k < channel->kept_count; k++)
			kept = channel->kept[k].step > kept ? channel->kept[k].step : kept;
	}
	if (!w->broken && progress_settle(w->s->progress, kept, &err) < 0)
		log_warn("%s", err.text);
}

static int take_classes(struct watch *w, const struct control_frame *frame, struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	uint64_t step = wire_get_u64(&wire);
	SCOPED(class_scores_release) struct class_scores part = class_scores_get(&wire);

	if (wire.failed || wire.left)
		return error_set(err, "malformed per-class metrics message (protocol error)");
	return progress_classes(w->s->progress, step, &part, err);
}

static void save_chunk(struct watch *w, const struct control_chunk *chunk)
{
	struct progress_totals totals = progress_totals(w->s->progress);
	struct saver_item item = { .chunk = *chunk, .elapsed_s = totals.elapsed_s };
	double now = clock_now();
	struct error err;

	item.chunk.step += w->s->steps_before;
	item.best = progress_best(w->s->progress, item.chunk.step);
	if (item.chunk.step > w->arrival.step)
		w->arrival = (struct watch_arrival){ item.chunk.step, now, totals.elapsed_s,
						     totals.times.step_s, false };
	if (saver_add(&w->saver, &item, &err) < 0)
		watch_fail_here(w, &err);
	if (w->saver.failed >= now && w->s->stepped > 0) /* a wait for the disk is not a stall */
		w->s->stepped = clock_now();
}

static int take_file(struct watch *w, const struct control_frame *frame, struct error *err)
{
	struct control_chunk chunk;
	SCOPED_FREE void *bytes = NULL;

	if (control_get_chunk(&chunk, frame, err) < 0)
		return -1;
	progress_checkpoint(w->s->progress);
	w->stop.bytes += chunk.length;
	w->stop.moved = w->polled;
	bytes = xmalloc(chunk.length); /* a copy, as further input may move the frame */
	chunk.bytes = memcpy(bytes, chunk.bytes, chunk.length);
	save_chunk(w, &chunk);
	free(chunk.name);
	return 0;
}

static int take_files_end(struct watch *w, const struct control_frame *frame, struct error *err)
{
	struct control_chunk end = { 0 };

	if (control_get_number(&end.step, frame, err) < 0)
		return -1;
	save_chunk(w, &end);
	return 0;
}

static int take_decision(struct watch *w, const struct control_frame *frame, struct error *err)
{
	SCOPED_JSON struct json *message = NULL;
	int status;

	if (frame->rank != 0)
		return error_set(err, "unexpected decision from rank %u (protocol error)",
				 frame->rank);
	message = json_parse(frame->payload, frame->length, err);
	if (!message)
		return error_prefix(err, "malformed decision (protocol error)");
	heartbeat_away(w->s->heartbeat); /* the disk may be slow */
	status = w->s->decided(w->s->decided_arg, message, err);
	heartbeat_back(w->s->heartbeat);
	if (status > 0 && !w->holding) /* the run is worth more than a slow checkpoint costs */
		halt_pause(&w->halt, INFINITY);
	return status < 0 ? -1 : 0;
}

static int take_suspended(const struct channel *channel, struct watch_rank *state,
			  const struct control_frame *frame, struct error *err)
{
	uint64_t pid;

	if (control_get_number(&pid, frame, err) < 0)
		return -1;
	state->suspended = pid != 0;
	if (pid)
		log_warn("rank %u on '%s' is suspended; to resume it, run on that host: kill -CONT "
			 "%llu",
			 frame->rank, channel->host->name, (unsigned long long)pid);
	else
		log_info("rank %u on '%s' resumed", frame->rank, channel->host->name);
	return 0;
}

/* Two ranks cannot reach each other: others can continue without one of them. */
static void fail_between(struct watch *w, struct channel *channel, const struct error *why)
{
	if (!w->own_failure && !w->peer_failure) {
		w->failure = *why;
		w->failing = channel;
	}
	w->peer_failure = true;
	watch_fail(w);
}

/* A rank cannot reach another one: forwards its report, or makes a port of its host lead there. */
static int take_relay(struct watch *w, struct channel *channel, const struct control_frame *frame,
		      struct error *err)
{
	struct channel *to = w->s->channels;
	uint16_t port = 0;
	uint64_t request;
	int status;

	if (control_get_number(&request, frame, err) < 0)
		return -1;
	if (request >> 32 >= w->s->world || !w->rank_states[request >> 32].listening ||
	    !w->s->open_relay)
		return error_set(err, "invalid request for a relay to rank %u (protocol error)",
				 (unsigned)(request >> 32));
	while (request >> 32 >= to->first_rank + to->ranks)
		to++;
	if ((uint16_t)(request >> 16) == CONTROL_RELAY_REPORT) {
		control_put_number(&to->out, CONTROL_RELAY, (unsigned)(request >> 32),
				   (uint64_t)frame->rank << 32 | (uint32_t)request);
		return 0;
	}
	heartbeat_away(w->s->heartbeat); /* this takes round trips */
	status = w->s->open_relay(w->s->arg, channel, to, &w->rank_states[request >> 32].address,
				  (uint16_t)request, &port, err);
	heartbeat_back(w->s->heartbeat);
	if (status < 0 && w->s->elastic)
		fail_between(w, channel, err);
	else if (status < 0)
		watch_fail_here(w, err);
	else
		control_put_number(&channel->out, CONTROL_RELAY, frame->rank,
				   request >> 16 << 16 | port);
	return 0;
}

static bool has_ordered_leave(const struct watch *w)
{
	return w->breaking || (w->leaving && w->held == w->s->world);
}

/* Training workers send no measurements; measuring workers send nothing else. */
static bool is_expected(const struct watch *w, enum control_type type)
{
	switch (type) {
	case CONTROL_ROW: return w->s->measured != NULL;
	case CONTROL_STEP:
	case CONTROL_EVAL:
	case CONTROL_CLASSES:
	case CONTROL_FILE:
	case CONTROL_FILES_END: return w->s->progress && w->started;
	case CONTROL_REPORT: return w->s->programs && w->started;
	case CONTROL_OUTLINE: return w->s->outlined && w->started;
	case CONTROL_DECISION: return w->s->decided && w->started;
	case CONTROL_STDOUT:
	case CONTROL_STDERR:
	case CONTROL_SUSPENDED: return w->s->programs != NULL;
	case CONTROL_HELD: return w->s->measured == NULL;
	case CONTROL_FINISH:
	case CONTROL_DONE: return w->started;
	case CONTROL_OUT: return w->s->elastic || has_ordered_leave(w);
	default: return true;
	}
}

static void end_save(struct watch *w)
{
	for (uint32_t i = 0; i < w->s->world; i++)
		w->rank_states[i].held = false;
	w->held = 0;
	w->saving = false;
}

/* Once each rank has reported a step that it has not begun, sends the largest of these to all: to
 * stop there, or only to write a checkpoint. */
static int take_held(struct watch *w, struct watch_rank *state, const struct control_frame *frame,
		     struct error *err)
{
	uint64_t until = 0;
	SCOPED_BUF struct buf frames = { 0 };

	if (state->held || !(w->holding || w->saving))
		return error_set(err,
				 "unexpected pause acknowledgement from rank %u (protocol error)",
				 frame->rank);
	if (control_get_number(&state->held_step, frame, err) < 0)
		return -1;
	w->held++;
	state->held = true;
	if (w->held < w->s->world)
		return 0;
	for (uint32_t i = 0; i < w->s->world; i++)
		if (w->rank_states[i].held_step > until)
			until = w->rank_states[i].held_step;
	w->leaving &= !stop_signal();
	control_put_number(&frames,
			   w->leaving	     ? CONTROL_BREAK
			   : w->halt.holding ? CONTROL_UNTIL
			   : w->holding	     ? CONTROL_LAST
					     : CONTROL_SAVE,
			   0, until);
	watch_send_all(w, &frames);
	log_debug("all ranks will %s after step %llu", w->holding ? "stop" : "save",
		  (unsigned long long)until);
	if (w->holding)
		return 0;
	w->due = w->asynchronous ? 0 : until;
	end_save(w);
	return 0;
}

static int take_failed(struct watch *w, struct channel *channel, const struct control_frame *frame,
		       struct error *err)
{
	struct control_failure failure;

	if (control_get_failure(&failure, frame, err) < 0)
		return -1;
	if (!w->breaking) {
		mask_text(failure.text);
		log_debug("rank %u on '%s' failed: %s", frame->rank, channel->host->name,
			  failure.text);
		watch_record(w, channel, frame->rank, &failure);
	}
	free(failure.text);
	return 0;
}

/* Workers also leave by themselves while this process is suspended or cut off. */
static int watch_take_out(struct watch *w, struct channel *channel,
			  const struct control_frame *frame, struct error *err)
{
	if (!channel->left && !has_ordered_leave(w)) {
		if (!w->own_failure) {
			error_set(&w->failure,
				  "'%s' timed out waiting for a heartbeat from this machine",
				  channel->host->name);
			w->failing = NULL;
		}
		w->peer_failure = true;
		watch_fail(w);
	}
	free(channel->kept);
	if (control_get_out(&channel->kept, &channel->kept_count, frame, err) < 0)
		return -1;
	channel->left = true;
	return 0;
}

/* A run that can continue without the host leaves it. */
static int take_owner(struct watch *w, const struct channel *channel,
		      const struct control_frame *frame)
{
	const struct supervise_elastic *elastic = w->s->elastic;
	SCOPED_FREE char *why =
		xasprintf("host '%s' is reserved for its local user: %.*s", channel->host->name,
			  (int)frame->length, (const char *)frame->payload);

	if (elastic) {
		w->halt.patient &= !w->halt.holding;
		elastic->owned(elastic->arg, channel->host, why);
		eviction_begin(w->s->channels, w->s->count, channel->host);
	}
	return 0;
}

#define CONVERTING_S 30.0 /* time for which a progress report explains a slow start */

static void take_in_use(const struct channel *channel, const struct control_frame *frame)
{
	log_warn("host '%s' is also running dstrain jobs of %.*s", channel->host->name,
		 (int)frame->length, (const char *)frame->payload);
}

static void take_status(struct watch *w, const struct channel *channel,
			const struct control_frame *frame)
{
	w->converting = clock_now() + CONVERTING_S;
	log_status_relay(channel->host->local ? NULL : channel->host->name, frame->payload,
			 frame->length);
}

/* Ranks that pause their training for a probe report only that it continues. */
static int take_measurement(struct watch *w, const struct control_frame *frame, struct error *err)
{
	w->probed = clock_now();
	return w->s->measured ? w->s->measured(w->s->measured_arg, frame, err) : 0;
}

/* Measurements have no steps to wait for. */
static int take_state(struct watch *w, const struct channel *channel,
		      const struct control_frame *frame, struct error *err)
{
	if (w->s->measured || (!w->started && clock_now() < w->converting))
		return 0;
	w->straggler.steps_before = w->s->steps_before;
	return straggler_take(&w->straggler, frame, channel->host->name, err);
}

/* Traffic between ranks counts from so many bytes per heartbeat, up to so many per parameter. */
enum { LEAST_SENT = 1 << 14, MOST_SENT = 64 };

static int take_beat(struct watch *w, struct channel *channel, const struct control_frame *frame,
		     struct error *err)
{
	struct control_beat *beat = &channel->beat;

	if (control_get_beat(beat, frame, err) < 0)
		return -1;
	w->stop.bytes += beat->written_bytes;
	if (w->holding && w->s->progress && beat->sent_bytes >= LEAST_SENT &&
	    w->stop.bytes / w->s->world < MOST_SENT * progress_totals(w->s->progress).parameters) {
		w->stop.bytes += beat->sent_bytes;
		w->stop.moved = w->polled;
	}
	return 0;
}

int watch_take(struct watch *w, struct channel *channel, const struct control_frame *frame,
	       struct error *err)
{
	struct watch_rank *state;

	/* A survivor may have sent more after it left its last view. */
	if (!channel->hello.digest && frame->type != CONTROL_HELLO && frame->type != CONTROL_OUT)
		return 0;
	if (frame->rank - channel->first_rank >= channel->ranks && frame->type != CONTROL_HELLO &&
	    frame->type != CONTROL_BEAT && frame->type != CONTROL_OUT)
		return error_set(
			err,
			"received a message for rank %u from the wrong worker (protocol error)",
			frame->rank);
	if (!is_expected(w, frame->type))
		return error_set(err, "unexpected control message %d (protocol error)",
				 (int)frame->type);
	state = &w->rank_states[frame->rank < w->s->world ? frame->rank : 0];
	switch (frame->type) {
	case CONTROL_HELLO: return watch_take_hello(w, channel, frame, err);
	case CONTROL_LISTENING: return watch_take_listening(w, channel, state, frame, err);
	case CONTROL_RELAY: return take_relay(w, channel, frame, err);
	case CONTROL_READY: return watch_take_ready(w, state, frame, err);
	case CONTROL_STEP:
	case CONTROL_EVAL: return take_step(w, frame, err);
	case CONTROL_CLASSES: return take_classes(w, frame, err);
	case CONTROL_FILE: return take_file(w, frame, err);
	case CONTROL_FILES_END: return take_files_end(w, frame, err);
	case CONTROL_HELD: return take_held(w, state, frame, err);
	case CONTROL_OUT: return watch_take_out(w, channel, frame, err);
	case CONTROL_FAILED: return take_failed(w, channel, frame, err);
	case CONTROL_SUSPENDED: return take_suspended(channel, state, frame, err);
	case CONTROL_ROW:
	case CONTROL_SURVEY: return take_measurement(w, frame, err);
	case CONTROL_BEAT: return take_beat(w, channel, frame, err);
	case CONTROL_TRIAL:
		if (w->s->stores)
			return 0;
		return trial_take(&w->halt.trial, frame, channel->host->name, w->halt.usual_s, err);
	case CONTROL_WARNING: watch_take_warning(frame); return 0;
	case CONTROL_STDOUT:
	case CONTROL_STDERR: watch_take_output(w, channel, frame); return 0;
	case CONTROL_STATUS: take_status(w, channel, frame); return 0;
	case CONTROL_OUTLINE: return watch_take_outline(w, frame, err);
	case CONTROL_REPORT: return watch_take_report(w, frame, err);
	case CONTROL_DECISION: return take_decision(w, frame, err);
	case CONTROL_PLACE: watch_take_place(w, frame); return 0;
	case CONTROL_FINISH: w->halt.ends = clock_now(); return 0;
	case CONTROL_IN_USE: take_in_use(channel, frame); return 0;
	case CONTROL_OWNER: return take_owner(w, channel, frame);
	case CONTROL_STATE: return take_state(w, channel, frame, err);
	case CONTROL_DONE:
		w->done += !state->done;
		state->done = true;
		return 0;
	default:
		return error_set(err, "unexpected control message %d (protocol error)",
				 (int)frame->type);
	}
}

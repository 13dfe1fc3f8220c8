/* Tells stalls from progress, in training and in a stop. Enforces train.stall_timeout. */
#include "lib/orchestrator/stall.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/supervise_env.h"
#include "lib/rundir/notify.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define IDLE_S	 30.0 /* time without progress after which all ranks log their stacks */
#define ANSWER_S 5.0
#define GRACE_S	 3.0  /* ranks are asked so long before the end of the grace period */
#define STEP_S	 5.0  /* time after a script's step that counts as training */
#define FILE_S	 1.5  /* longest time between two files of a save */
#define BEAT_S	 15.0 /* for which a heartbeat shows a save, as a busy host may delay the next */
#define SHOW_S	 5.0

enum { PLACES_SHOWN = 8 };

static struct channel *channel_of(const struct watch *w, uint32_t rank)
{
	struct channel *channel = w->s->channels;

	while (rank >= channel->first_rank + channel->ranks)
		channel++;
	return channel;
}

/* Returns the time since training began, or since any rank completed a step or sent data to
 * another. Heartbeats alone would include the time that a script took to attach. */
static double idle_seconds(const struct watch *w)
{
	double seconds = clock_now() - fmax(w->s->stepped, w->stall.started);

	for (size_t i = 0; i < w->s->count; i++)
		seconds = fmin(seconds, w->s->channels[i].beat.idle_s);
	return seconds;
}

static void ask(struct watch *w, enum stall_cause cause)
{
	w->stall.cause = cause;
	w->stall.deadline = clock_now() + ANSWER_S;
	for (uint32_t rank = 0; rank < w->s->world; rank++) {
		struct watch_rank *state = &w->rank_states[rank];
		struct channel *channel = channel_of(w, rank);

		state->place[0] = '\0';
		state->asked = !state->done && channel->hello.digest && !channel->left &&
			       (cause != STALL_STRAGGLER || rank == w->stall.rank);
		if (state->asked)
			control_put(&channel->out, CONTROL_STACK, rank, NULL, 0);
	}
}

static bool is_answered(const struct watch *w)
{
	for (uint32_t rank = 0; rank < w->s->world; rank++)
		if (w->rank_states[rank].asked)
			return clock_now() > w->stall.deadline;
	return true;
}

/* Returns the number of ranks from `first` up to `end` that are at `place`. */
static uint32_t count_at(const struct watch *w, const char *place, uint32_t first, uint32_t end)
{
	uint32_t count = 0;

	for (uint32_t rank = first; rank < end; rank++)
		count += strcmp(w->rank_states[rank].place, place) == 0;
	return count;
}

/* A rank that is importing PyTorch has no stack yet, and reports "import MODULE" instead. */
static bool is_import(const char *place)
{
	return strncmp(place, "import ", strlen("import ")) == 0;
}

/* Logs each distinct source location, with the first rank that is waiting there. */
static void log_places(struct watch *w)
{
	void (*log)(const char *, ...) __attribute__((format(printf, 1, 2))) =
		w->stall.cause >= STALL_TIMEOUT ? log_warn : log_info;
	unsigned shown = 0;

	for (uint32_t rank = 0; rank < w->s->world && shown < PLACES_SHOWN; rank++) {
		const struct channel *channel = channel_of(w, rank);
		const char *place = w->rank_states[rank].place;
		char more[32] = " is";
		uint32_t others;

		if (!place[0] || is_import(place) || count_at(w, place, 0, rank))
			continue;
		others = count_at(w, place, rank + 1, w->s->world);
		if (others)
			snprintf(more, sizeof(more), " and %u more are", others);
		log("rank %u (%s)%s at %s; see the Python stack in %s", rank, channel->host->name,
		    more, place, channel->log_path ? channel->log_path : "its log");
		shown++;
	}
	w->stall.cause = STALL_NONE;
}

/* Slow imports are normal, so they get only one line. */
static void log_start(struct watch *w)
{
	const char *place = w->rank_states[0].place;

	if (is_import(place))
		log_info("rank 0 is still importing %s after %.0f s", strchr(place, ' ') + 1,
			 w->stall.idle_s);
	else if (w->s->world > 1 || !w->started) /* a single process need not report steps */
		log_info("still waiting for the first step after %.0f s%s%s", w->stall.idle_s,
			 place[0] ? "; rank 0 is at " : "", place);
	w->stall.cause = STALL_NONE;
}

static void fail_stalled(struct watch *w)
{
	error_set(&w->failure,
		  "no rank has completed a step or communicated for %s; if the script needs that "
		  "long, raise train.stall_timeout",
		  units_show_seconds(w->s->script.stall_s).text);
	w->failing = NULL;
	w->own_failure = true;
	watch_fail(w);
}

/* True once for each wait that straggler_take logs. */
static bool has_new_straggler(struct watch *w)
{
	const struct straggler_sight *slow = &w->straggler.slow;
	struct stall *stall = &w->stall;
	bool logged = w->straggler.said > stall->straggler_s;

	stall->straggler_s = w->straggler.said;
	if (!logged || (stall->rank == slow->rank && stall->step == slow->state.step + 1))
		return false;
	stall->rank = slow->rank;
	stall->step = slow->state.step + 1;
	return true;
}

/* Long pauses may be normal, so each report needs twice the time of the one before, up to half
 * of the timeout. */
static void check_idle(struct watch *w)
{
	struct stall *stall = &w->stall;
	double idle_s = w->started ? idle_seconds(w) : w->polled - stall->listened;
	double limit_s = w->s->script.stall_s;
	bool reports = w->s->world > 1 || (w->s->stepped == 0 && stall->idle_s == 0);
	double report_s =
		fmin(fmax(IDLE_S, 2 * stall->idle_s), limit_s > 0 ? limit_s / 2 : INFINITY);

	if (!w->started && (w->listening < w->s->world || stall->listened == 0)) {
		stall->listened = w->polled;
		return;
	}
	if (idle_s < stall->idle_s / 2)
		stall->reported = false;
	if (w->started && limit_s > 0 && idle_s >= limit_s) {
		ask(w, STALL_TIMEOUT);
	} else if (reports && !stall->reported && idle_s >= report_s) {
		stall->reported = true;
		stall->idle_s = idle_s;
		if (w->s->stepped > 0)
			log_info("no rank has completed a step or communicated for %.0f s", idle_s);
		ask(w, STALL_IDLE);
	}
}

/* Returns true, with a description, if a rank is waiting for an unresponsive GPU. */
static bool has_hung_gpu(const struct watch *w, struct error *why)
{
	const struct straggler_sight *slow = &w->straggler.slow;

	if (!slow->state.gpu || slow->seen < clock_now() - GRACE_S)
		return false;
	error_set(why, "GPU %u of rank %u (%s) has not responded for %.0f s; check nvidia-smi",
		  slow->state.gpu - 1, slow->rank, channel_of(w, slow->rank)->host->name,
		  slow->state.seconds);
	return true;
}

/* Leaves half of the grace period of a stop for saving the state of the other ranks. */
static void abandon_hung_gpu(struct watch *w)
{
	if (!w->s->elastic || w->s->count < 2 || w->failed != 0 || !w->halt.holding ||
	    clock_now() < w->halt.deadline - w->halt.grace_s / 2 || !has_hung_gpu(w, &w->failure))
		return;
	w->failing = channel_of(w, w->straggler.slow.rank);
	w->failing->failed = w->peer_failure = true;
	watch_fail(w);
}

/* Workers report idle times only for scripts, and nothing about launched programs. */
static void alert_if_stalled(struct watch *w)
{
	double idle_s = w->polled - fmax(w->s->stepped, w->stall.started);

	if (!w->started)
		w->stall.started = w->polled;
	else if (w->s->alerts && w->cut > 0)
		alert_pause(w->s->alerts, ALERT_WAIT, w->polled - w->cut, "a host is unreachable");
	else if (w->s->alerts && w->s->progress)
		alert_pause(w->s->alerts, ALERT_STALL,
			    w->s->script.has_stacks ? idle_seconds(w) : idle_s,
			    "no rank has completed a step");
}

void stall_check(struct watch *w)
{
	struct stall *stall = &w->stall;

	w->straggler.pause_s = w->s->programs ? IDLE_S : 0;
	abandon_hung_gpu(w);
	alert_if_stalled(w);
	if (!w->s->script.has_stacks || w->failed != 0)
		return;
	if (stall->cause != STALL_NONE && stall->cause != STALL_GRACE && is_answered(w)) {
		if (stall->cause == STALL_TIMEOUT)
			fail_stalled(w);
		if (stall->cause == STALL_IDLE && w->s->stepped == 0)
			log_start(w);
		else
			log_places(w);
	} else if (stall->cause != STALL_NONE) {
		return;
	} else if (w->halt.holding &&
		   clock_now() > w->halt.deadline - fmin(GRACE_S, 0.9 * w->halt.grace_s)) {
		ask(w, STALL_GRACE);
	} else if (has_new_straggler(w)) {
		ask(w, STALL_STRAGGLER);
	} else {
		check_idle(w);
	}
}

void stall_explain(struct watch *w, struct error *err)
{
	const struct straggler_sight *slow = &w->straggler.slow;
	const char *place = w->rank_states[slow->rank].place;

	if (has_hung_gpu(w, err))
		error_prefix(err, "aborted without a new checkpoint");
	if (w->stall.cause != STALL_GRACE || w->halt.abort)
		return;
	log_places(w);
	if (place[0] && slow->seen > clock_now() - GRACE_S &&
	    slow->state.seconds >= w->halt.grace_s / 2)
		error_set(err,
			  "aborted: rank %u did not finish its step within the grace period of %s; "
			  "it is at %s",
			  slow->rank, units_show_seconds(w->halt.grace_s).text, place);
}

/* The grace period stands still, but is never renewed, so a program that trains on uses it up. */
bool stall_follow_stop(struct watch *w)
{
	struct watch_stop *stop = &w->stop;
	struct halt *halt = &w->halt;
	double now = clock_now(), left;
	bool waits = halt->holding && halt->patient && stop_signal();

	for (size_t i = 0; i < w->s->count; i++)
		if (!w->s->channels[i].ended && w->s->channels[i].beat.writes &&
		    w->s->channels[i].last_received > now - BEAT_S)
			stop->wrote = now;
	if (!halt->holding) {
		*stop = (struct watch_stop){ .began = now, .shown = now, .wrote = stop->wrote };
		return false;
	}
	if (waits && stop->saves)
		halt->deadline += now - stop->checked;
	stop->checked = now;
	stop->saves = (stop->wrote == now || now < stop->moved + halt->usual_s) &&
		      (!w->s->programs || now > w->s->stepped + STEP_S);
	if (stop->saves && now > stop->shown + SHOW_S) {
		log_info("saving: %s so far", units_show_bytes((double)stop->bytes).text);
		stop->shown = now;
	}
	left = (halt->deadline - now) / halt->grace_s;
	if (!stop->hurries && w->s->programs && left < (waits ? 0.25 : 0.5)) {
		stop->hurries = true;
		watch_broadcast(w, CONTROL_HURRY);
	}
	return waits && w->s->programs && now < stop->wrote + FILE_S &&
	       w->s->stepped < stop->began && left > 0.7;
}

/* Handles what users' scripts send besides steps: warnings, models and output. */
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/orchestrator/watch.h"

#include <stdio.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/metrics/metrics.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/supervise_env.h"
#include "lib/rundir/programs.h"
#include "lib/rundir/progress.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define SHARES_S 60.0 /* least time between two lines about batch sizes */

enum { FIRST_DIVISIONS = 5 }; /* are logged at any interval */

void watch_take_warning(const struct control_frame *frame)
{
	SCOPED_FREE char *text = xstrndup(frame->payload, frame->length);

	utf8_mask_controls(text);
	log_warn_lines(text, LOG_ONCE);
}

static void answer_outline(struct watch *w, const struct control_frame *frame)
{
	/* A copy, as further input may move the frame. */
	SCOPED_FREE char *outline = xstrndup(frame->payload, frame->length);
	SCOPED_BUF struct buf answer = { 0 };
	struct error err;
	int status;

	heartbeat_away(w->s->heartbeat); /* planning takes seconds */
	status = w->s->outlined(w->s->outlined_arg, outline, &answer, &err);
	heartbeat_back(w->s->heartbeat);
	if (status < 0)
		watch_fail_here(w, &err);
	else if (answer.length)
		watch_send_all(w, &answer);
}

int watch_take_outline(struct watch *w, const struct control_frame *frame, struct error *err)
{
	SCOPED_JSON struct json *json = json_parse(frame->payload, frame->length, err);
	struct progress_model model = { .parameters = json_get_count(json, "parameters", 0),
					.several = json_get_count(json, "models", 1) > 1,
					.device = json_get_text_or(json, "device", ""),
					.software = json_get_text_or(json, "software", "") };

	if (!json)
		return error_prefix(err, "malformed description of the model (protocol error)");
	progress_model(w->s->progress, frame->rank, &model);
	if (!w->outlined)
		answer_outline(w, frame);
	w->outlined = true;
	return 0;
}

static void record_shares(struct watch *w, const struct json *sizes)
{
	SCOPED_JSON struct json *row = json_object_new();
	SCOPED_BUF struct buf text = { 0 };

	json_add_text(row, "kind", "shares");
	json_add_count(row, "step", progress_totals(w->s->progress).step);
	json_add(row, "samples", json_clone(sizes));
	metrics_write(w->s->programs->metrics, row);
	if (++w->divisions > FIRST_DIVISIONS && clock_now() < w->shares_logged + SHARES_S)
		return;
	w->shares_logged = clock_now();
	for (size_t i = 0; i < json_size(sizes); i++)
		buf_addf(&text, " %llu", (unsigned long long)json_count(json_at(sizes, i), 0));
	log_info("batch size per rank:%s", buf_text(&text));
}

/* All keys are optional; the worker and the modules in _ddp send them. */
int watch_take_report(struct watch *w, const struct control_frame *frame, struct error *err)
{
	SCOPED_JSON struct json *json = json_parse(frame->payload, frame->length, err);
	struct watch_rank *state = &w->rank_states[frame->rank];

	if (!json)
		return error_prefix(err, "malformed report of the script (protocol error)");
	state->survives = json_get_bool(json, "survives", state->survives);
	w->saves_on_signal = json_get_bool(json, "saves_on_signal", w->saves_on_signal);
	w->interrupted |= json_get_bool(json, "interrupted", false);
	w->checkpointed |= json_get_bool(json, "checkpointed", false);
	w->s->script.has_checkpoint |= w->checkpointed;
	w->s->script.skipped += json_get_count(json, "skipped", 0);
	if (frame->rank == 0)
		w->rank_batch = json_get_real(json, "batch", w->rank_batch);
	if (w->s->progress && json_get(json, "shares"))
		record_shares(w, json_get(json, "shares"));
	if (w->s->script.advise_without && json_get(json, "slow_rank"))
		w->s->script.advise_without(w->s->script.arg, json_get_count(json, "slow_rank", 0),
					    json_get_real(json, "gain", 1));
	if (json_get(json, "message")) {
		SCOPED_FREE char *text = xstrdup(json_get_text_or(json, "message", ""));

		utf8_mask_controls(text);
		log_info("%s", text);
	}
	return 0;
}

void watch_echo(struct watch *w, bool last)
{
	struct programs *programs = w->s->programs;

	if (!programs)
		return;
	if (last) {
		channel_log(w->s->channels, CHANNEL_STDOUT, "", 0, &programs->echo.out.pending);
		channel_log(w->s->channels, CHANNEL_STDERR, "", 0, &programs->echo.err.pending);
	}
	programs->echo.stopping = w->holding;
	heartbeat_away(w->s->heartbeat); /* the reader may be slow */
	echo_flush(&programs->echo, last, w->s->server);
	heartbeat_back(w->s->heartbeat);
}

void watch_take_output(struct watch *w, struct channel *channel, const struct control_frame *frame)
{
	struct programs *programs = w->s->programs;
	bool is_out = frame->type == CONTROL_STDOUT;

	if (frame->length == 0)
		return;
	if (memchr(frame->payload, '\n', frame->length))
		programs->shown = 0; /* printing hides the live line */
	channel_log(channel, is_out ? CHANNEL_STDOUT : CHANNEL_STDERR, frame->payload,
		    frame->length,
		    is_out ? &programs->echo.out.pending : &programs->echo.err.pending);
	watch_echo(w, false);
}

void watch_show_programs(struct watch *w)
{
	struct programs *programs = w->s->programs;
	const char *line = programs->progress ? echo_incomplete_line(&programs->echo)
					      : w->s->channels[0].tail[CHANNEL_TAIL - 1];
	struct error err;

	if (programs_show(programs, line, w->s->server, &err) < 0)
		watch_fail_here(w, &err);
}

void watch_take_place(struct watch *w, const struct control_frame *frame)
{
	struct watch_rank *state = &w->rank_states[frame->rank];

	if (!state->asked)
		return;
	state->asked = false;
	snprintf(state->place, sizeof(state->place), "%.*s", (int)frame->length,
		 (const char *)frame->payload);
	utf8_mask_controls(state->place);
}

/* Handles what users' scripts send besides steps: warnings, models and output. */
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/orchestrator/watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/supervise_env.h"
#include "lib/rundir/programs.h"
#include "lib/rundir/progress.h"
#include "lib/system/log.h"

enum {
	WARNED_BYTES = 1 << 16, /* later warnings are not remembered, and may be repeated */
	LINE_BYTES = 1 << 18,	/* longer lines of output are printed in pieces */
};

void watch_take_warning(struct watch *w, const struct control_frame *frame)
{
	SCOPED_FREE char *text = xstrndup(frame->payload, frame->length), *entry = NULL;

	for (char *c = text; *c; c++)
		if ((unsigned char)*c < ' ' || *c == '\177')
			*c = *c == '\n' || *c == '\t' ? ' ' : '?';
	entry = xasprintf("\n%s\n", text);
	if (!strstr(buf_text(&w->warned), entry)) {
		log_warn("%s", text);
		if (w->warned.length < WARNED_BYTES)
			buf_addf(&w->warned, "%s", entry);
	}
}

/* Each tensor is [name, whether it is a running statistic, shape]. */
static uint64_t count_parameters(const struct json *tensors)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < json_size(tensors); i++) {
		const struct json *tensor = json_at(tensors, i), *shape = json_at(tensor, 2);
		uint64_t count = json_count(json_at(tensor, 1), 0) ? 0 : 1;

		for (size_t k = 0; k < json_size(shape); k++)
			count *= json_count(json_at(shape, k), 0);
		sum += count;
	}
	return sum;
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
	const char *device = json_get_text(json, "device");
	const char *software = json_get_text(json, "software");
	struct progress_model model = { .parameters = count_parameters(json_get(json, "tensors")),
					.device = device ? device : "",
					.software = software ? software : "" };

	if (!json)
		return error_prefix(err, "malformed description of the model (protocol error)");
	progress_model(w->s->progress, frame->rank, &model);
	if (!w->outlined)
		answer_outline(w, frame);
	w->outlined = true;
	return 0;
}

/* Length of the text up to and including its last `mark`; 0: it has none. */
static size_t length_through(const char *text, size_t length, char mark)
{
	while (length > 0 && text[length - 1] != mark)
		length--;
	return length;
}

void watch_echo(struct watch *w, bool last)
{
	struct buf *unshown = &w->s->channels[0].unshown, lines = { 0 };
	size_t length = length_through(unshown->data, unshown->length, '\n');

	if (unshown->length == 0)
		return;
	if (last || unshown->length - length > LINE_BYTES)
		length = unshown->length;
	buf_add(&lines, unshown->data, length);
	buf_consume(unshown, length);
	if (unshown->length) /* a progress bar needs only its last state */
		buf_consume(unshown, length_through(unshown->data, unshown->length - 1, '\r'));
	if (lines.length) {
		heartbeat_away(w->s->heartbeat); /* the terminal may block */
		programs_echo(w->s->programs, lines.data, lines.length);
		heartbeat_back(w->s->heartbeat);
	}
	buf_release(&lines);
}

void watch_show_programs(struct watch *w)
{
	const struct channel *first = &w->s->channels[0];
	struct error err;

	watch_echo(w, false);
	/* Output that is echoed leaves only its incomplete line, such as a progress bar. */
	if (programs_show(w->s->programs,
			  first->echoes ? buf_text(&first->unshown) : first->tail[CHANNEL_TAIL - 1],
			  w->s->server, &err) < 0)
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

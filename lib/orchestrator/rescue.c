/* Writes a checkpoint from the state that workers retain between two views. */
#include "lib/orchestrator/rescue.h"

#include <math.h>
#include <poll.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/private.h"
#include "lib/checkpoint/safetensors.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/halt.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/saver.h"
#include "lib/orchestrator/survivors.h"
#include "lib/rundir/collect.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define SILENCE_S 20.0
#define GRACE_S	  30.0 /* longest wait for the disk after a request to stop */

enum { POLL_MS = 50 };

struct fetch {
	const struct rescue *rescue;
	struct heartbeat *heartbeat; /* serves all survivors */
	struct saver saver;
	struct buf model; /* the file with the weights; their sum while more arrive */
	struct buf own;	  /* the private tensors of the rank that is being fetched */
	bool personal;	  /* ranks have private tensors */
	bool fatal;	  /* the error is not a worker's */
};

/* Blocks until the worker's next message. */
static int rescue_next(struct fetch *fetch, struct channel *channel, struct control_frame *frame,
		       struct error *err)
{
	int status;

	while ((status = control_next(&channel->reader, frame, err)) == 0) {
		struct pollfd polls[CHANNEL_POLLS];

		fetch->fatal = stop_take() != 0;
		if (fetch->fatal)
			return error_set(err, "aborted");
		if (channel->ended || clock_now() > channel->last_received + SILENCE_S)
			return error_set(err, "the worker on '%s' is not responding",
					 channel->host->name);
		channel_polls(channel, polls);
		poll(polls, CHANNEL_POLLS, POLL_MS);
		channel_move(channel, polls);
		heartbeat_serve(fetch->heartbeat);
	}
	return status < 0 ? -1 : 0;
}

static int rescue_store(struct fetch *fetch, const struct control_chunk *chunk, struct error *err)
{
	struct saver_item item = { *chunk, fetch->rescue->elapsed_s,
				   fetch->rescue->collect->likeness.best };

	item.chunk.step = fetch->rescue->step;
	fetch->fatal =
		saver_add(&fetch->saver, &item, err) < 0 || saver_wait(&fetch->saver, err) < 0;
	return fetch->fatal ? -1 : 0;
}

/* Residuals belong to single ranks, and are dropped as after any loss. */
static int rescue_take_file(struct fetch *fetch, const struct control_frame *frame,
			    struct buf *model, struct error *err)
{
	struct control_chunk chunk;
	SCOPED_FREE void *bytes = NULL;
	int status = 0;

	if (control_get_chunk(&chunk, frame, err) < 0)
		return -1;
	bytes = xmalloc(chunk.length); /* a copy, as further input may move the frame */
	chunk.bytes = memcpy(bytes, chunk.bytes, chunk.length);
	if (strcmp(chunk.name, CHECKPOINT_MODEL) == 0)
		buf_add(model, chunk.bytes, chunk.length);
	else if (private_is_file(chunk.name))
		buf_add(&fetch->own, chunk.bytes, chunk.length);
	else if (strcmp(chunk.name, CHECKPOINT_RESIDUAL_FILE) != 0)
		status = rescue_store(fetch, &chunk, err);
	free(chunk.name);
	return status;
}

/* Stores a rank's private tensors, once they have arrived completely. */
static int rescue_store_private(struct fetch *fetch, struct error *err)
{
	const struct buf *own = &fetch->own;
	SCOPED_JSON struct json *about =
		own->length ? safetensors_schema(own->data, own->length) : NULL;
	const char *name = json_get_text(about, "file");
	int status = 0;

	if (name && private_is_file(name)) {
		struct control_chunk chunk = { .name = xstrdup(name),
					       .size = own->length,
					       .bytes = own->data,
					       .length = own->length };

		fetch->personal = true;
		status = rescue_store(fetch, &chunk, err);
		free(chunk.name);
	}
	return status;
}

/* A worker takes requests once it has sent the hello of its next view. */
static int rescue_fetch(struct fetch *fetch, struct channel *channel, uint64_t request,
			struct buf *model, struct error *err)
{
	struct control_frame frame = { 0 };

	channel->last_received = clock_now();
	while (!channel->fetched && frame.type != CONTROL_HELLO)
		if (rescue_next(fetch, channel, &frame, err) < 0)
			return -1;
	channel->fetched = true;
	fetch->own.length = 0;
	control_put_number(&channel->out, CONTROL_FETCH, 0, request);
	while (frame.type != CONTROL_FILES_END)
		if (rescue_next(fetch, channel, &frame, err) < 0 ||
		    (frame.type == CONTROL_FILE && rescue_take_file(fetch, &frame, model, err) < 0))
			return -1;
	return rescue_store_private(fetch, err);
}

/* Sets the weights in `model` to scale * (model + other); `other` may be NULL. False if a result is
 * not finite. */
static bool rescue_combine(struct buf *model, const struct buf *other, float scale)
{
	size_t at = safetensors_header_length(model->data, model->length);
	bool finite = at > 0;

	for (; finite && at + sizeof(float) <= model->length; at += sizeof(float)) {
		float x, y;

		memcpy(&x, model->data + at, sizeof(x));
		if (other) {
			memcpy(&y, other->data + at, sizeof(y));
			x += y;
		}
		x *= scale;
		finite = isfinite(x);
		memcpy(model->data + at, &x, sizeof(x));
	}
	return finite;
}

/* Fetches the other ranks of the donor's view. If `averages`, adds their weights. Returns how many
 * are in the sum. */
static size_t rescue_add_others(struct fetch *fetch, const struct view_kept *donor, bool averages)
{
	const struct survivors *survivors = fetch->rescue->survivors;
	size_t count = 1;

	for (size_t i = 0; i < survivors->count; i++) {
		struct channel *channel = &survivors->channels[i];

		for (uint32_t k = 0; k < channel->kept_count && !channel->failed && !fetch->fatal;
		     k++) {
			const struct view_kept *kept = &channel->kept[k];
			SCOPED_BUF struct buf other = { 0 };
			struct error err;

			if (kept == donor || kept->first_step < donor->first_step)
				continue;
			channel->failed =
				rescue_fetch(fetch, channel, kept->rank | CONTROL_FETCH_WEIGHTS,
					     &other, &err) < 0;
			if (channel->failed) {
				log_warn("%s; leaving this worker out when averaging the model "
					 "weights",
					 err.text);
			} else if (averages && other.length == fetch->model.length) {
				rescue_combine(&fetch->model, &other, 1);
				count++;
			}
		}
	}
	return count;
}

static int rescue_commit(struct fetch *fetch, const struct view_kept *donor, struct error *err)
{
	const struct rescue *rescue = fetch->rescue;
	struct collect *collect = rescue->collect;
	bool averages = !rescue->replicated && !donor->common;
	size_t count = averages || fetch->personal ? rescue_add_others(fetch, donor, averages) : 1;
	char name[] = CHECKPOINT_MODEL;
	struct control_chunk chunk = { .name = name,
				       .size = fetch->model.length,
				       .bytes = fetch->model.data,
				       .length = fetch->model.length };
	int status;

	if (!rescue_combine(&fetch->model, NULL, 1 / (float)count))
		return error_set(err, "the weights contain NaN or infinity");
	collect->ranks = 0;
	collect->likeness.samples = donor->samples;
	collect->likeness.steps_per_epoch = donor->steps_per_epoch;
	status = rescue_store(fetch, &chunk, err);
	for (uint32_t rank = 0; rank < collect->likeness.world && status == 0; rank++)
		status = rescue_store(fetch, &(struct control_chunk){ 0 }, err);
	if (status == 0 && collect->last_step != rescue->step)
		return error_set(err, "the checkpoint could not be written to the disk");
	return status;
}

/* Tries every worker that holds the newest step. */
static int rescue_any(struct fetch *fetch, struct error *err)
{
	const struct survivors *survivors = fetch->rescue->survivors;
	struct channel *channel;
	const struct view_kept *donor = survivors_newest(survivors, NULL, &channel);
	uint64_t step = donor ? donor->step : 0;

	error_set(err, "cannot recover the model weights, because none of the remaining workers "
		       "has a copy");
	while (donor && donor->step == step && !fetch->fatal) {
		if (rescue_fetch(fetch, channel, donor->rank, &fetch->model, err) == 0)
			return rescue_commit(fetch, donor, err);
		channel->failed = true;
		collect_abandon(fetch->rescue->collect);
		buf_release(&fetch->model);
		donor = survivors_newest(survivors, NULL, &channel);
	}
	return -1;
}

int rescue_run(const struct rescue *rescue, struct error *err)
{
	struct survivors *survivors = rescue->survivors;
	struct fetch fetch = { .rescue = rescue };
	struct halt halt = { .usual_s = GRACE_S };
	int status = -1;

	rescue->collect->syncs_chunks = true; /* there is no later checkpoint */
	survivors_hold(survivors);
	fetch.heartbeat =
		heartbeat_new(survivors->channels, &survivors->count, rescue->server, err);
	fetch.saver = (struct saver){ .collect = rescue->collect,
				      .heartbeat = fetch.heartbeat,
				      .halt = &halt };
	if (fetch.heartbeat)
		status = rescue_any(&fetch, err);
	heartbeat_free(fetch.heartbeat);
	for (size_t i = 0; i < survivors->count && status < 0 && !fetch.fatal; i++)
		if (survivors->channels[i].failed)
			channel_detach(&survivors->channels[i]);
	survivors_dismiss(survivors);
	buf_release(&fetch.model);
	buf_release(&fetch.own);
	return status;
}

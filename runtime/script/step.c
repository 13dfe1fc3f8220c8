/* The training steps of a script that called dstrain.attach. */
#include "runtime/script/step.h"

#include <math.h>

#include "lib/base/scoped.h"
#include "runtime/data/core/data.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/activity.h"

/* Writes the samples of steps from `step` on, each after their number, as many as there is room
 * for. */
static int send_sample_order(struct script *script, uint64_t step, struct error *err)
{
	struct shard *shard = script->backend.shard;
	struct link_message message = { .type = MESSAGE_ORDERED,
					.ordered = { .first_step = step } };
	size_t used = 0, most = shard_most(shard) + 1;

	for (; used + most <= script->order_room; message.ordered.steps++) {
		size_t count, first, total, at = (size_t)(step + message.ordered.steps);
		const uint32_t *index = shard_step(shard, at, &count, &first, &total);
		size_t position = at % shard_steps_per_epoch(shard) * total + first;

		script->order[used++] = (uint32_t)count;
		for (size_t i = 0; i < count; i++)
			script->order[used++] =
				script->ordered ? (uint32_t)(position + i) : index[i];
	}
	return link_send(&script->link, &message, NULL, err);
}

/* Waits until the other ranks have made the same call, and gathers the last message's text unless
 * `all` is NULL. Meanwhile this rank must not be taken for a straggler. */
static int await_peers(struct script *script, struct buf *all, struct error *err)
{
	int status;

	if (script->activity)
		script->activity->collective = clock_now();
	status = peers_check(&script->peers, script->step, err);
	if (status == 0 && all)
		status = peers_gather(&script->peers, &script->link.text, all, err);
	if (script->activity)
		script->activity->collective = 0;
	return status;
}

static int gather(struct script *script, enum peers_call call, struct error *err)
{
	struct link_message message = { .type = MESSAGE_GATHERED };
	SCOPED_BUF struct buf all = { 0 };

	if (peers_announce(&script->peers, call, script->step, err) < 0 ||
	    await_peers(script, &all, err) < 0)
		return -1;
	message.length = all.length;
	return link_send(&script->link, &message, all.data, err);
}

/* Waits for a message that is not a request. */
static int receive_reply(struct script *script, struct link_message *message, struct error *err)
{
	int status = 0;

	while (status == 0 && link_receive(&script->link, message, err) == 0) {
		if (message->type == MESSAGE_ORDER)
			status = send_sample_order(script, message->order.first_step, err);
		else if (message->type == MESSAGE_GATHER)
			status = gather(script, (enum peers_call)message->gather.purpose, err);
		else if (message->type == MESSAGE_FINISH)
			script->backend.finished = true;
		else
			return 0;
	}
	return -1;
}

static int expect(const struct link_message *message, enum link_message_type type,
		  struct error *err)
{
	if (message->type == type)
		return 0;
	return error_set(err,
			 "the script sent message type %u instead of %d; it may be importing a "
			 "different version of the dstrain package (protocol error)",
			 message->type, (int)type);
}

int script_receive(struct script *script, enum link_message_type type, struct link_message *message,
		   struct error *err)
{
	return receive_reply(script, message, err) < 0 ? -1 : expect(message, type, err);
}

int script_request(struct script *script, const struct link_message *request,
		   enum link_message_type reply, struct link_message *message, struct error *err)
{
	return link_send(&script->link, request, NULL, err) < 0
		       ? -1
		       : script_receive(script, reply, message, err);
}

int script_join(struct backend *backend, const struct backend_peers *peers,
		const struct group **summing, struct error *err)
{
	struct script *script = script_of(backend);

	(void)summing;
	(void)err;
	peers_join(&script->peers, peers->net, peers->world->count,
		   script->mode & SCRIPT_REPLICATED);
	return 0;
}

int script_begin(struct backend *backend, struct sync *sync, struct error *err)
{
	struct script *script = script_of(backend);
	struct link_message message = { .type = MESSAGE_START };

	script->sync = sync;
	script->wants = !sync_leaves_weights(sync);
	script->changed = true;
	script->stale = false;
	return script_request(script, &message, MESSAGE_INITIAL, &message, err);
}

/* Number of this rank's samples in a step, and their part of the batch. */
static size_t count_samples(const struct script *script, size_t step, double *part)
{
	size_t count = script->share, first, total = script->batch;

	if (!script->share)
		shard_step(script->backend.shard, step, &count, &first, &total);
	*part = (double)count / (double)total;
	return count;
}

/* On a CPU, the script computes in the shared memory, so there are no copies to avoid. */
static bool is_on_gpu(const struct script *script)
{
	return script->backend.report.device && script->backend.report.device[0];
}

int script_load(struct backend *backend, size_t step, double *part, struct error *err)
{
	struct script *script = script_of(backend);
	struct link_message message = { .type = MESSAGE_STEP, .step = { .index = step } };

	message.step.flags = link_step_flags(script->changed, &backend->shares_state);
	script->step = step;
	message.step.samples = count_samples(script, step, part);
	message.step.fraction = *part;
	script->keeps = script->sync && is_on_gpu(script) && !backend->tolerates &&
			!(script->mode & SCRIPT_REPLICATED) && sync_leaves_gradient(script->sync);
	message.step.keeps_gradient = script->keeps;
	return backend->continues ? 0 : link_send(&script->link, &message, NULL, err);
}

/* Passes the gradients from the offset in `message` to `end` to the strategy, or skips them. */
static int take_range(struct script *script, const struct link_message *message, size_t end,
		      struct error *err)
{
	size_t offset = (size_t)message->ready.offset;

	script->backend.gradient_scale = message->ready.loss_scale;
	if (!message->ready.skipped)
		script->ready(script->ready_arg, offset, end - offset);
	if ((message->ready.skipped || offset == 0) && await_peers(script, NULL, err) < 0)
		return -1;
	if (message->ready.skipped && script->sync)
		sync_seek(script->sync, offset);
	if (offset > 0 || message->length == 0)
		return 0;
	return peers_gather(&script->peers, &script->link.text, &script->gathered, err);
}

/* An exchange that fails aborts the network, so its error is the cause. Returns -1. */
static int find_cause(struct script *script, struct error *err)
{
	struct error cause;

	if (err->kind != ERROR_PEER)
		return -1;
	net_abort(script->peers.net, err->text);
	sync_seek(script->sync, 0);
	if (sync_gradients(script->sync, &cause) < 0)
		*err = cause;
	return -1;
}

/* Takes a backward pass, which begins with *message. Reads all of its messages even after losing a
 * peer, so that an elastic run can still ask the script for its state. */
static int take_pass(struct script *script, struct link_message *message, struct error *err)
{
	size_t end = model_count(script->backend.model);
	bool silent = message->ready.skipped && message->ready.offset == 0 &&
		      message->length == 0; /* a step within no_sync */
	int status = silent ? 0 : peers_announce(&script->peers, PEERS_BACKWARD, script->step, err);

	for (;;) {
		if (message->ready.offset > end)
			return error_set(err, "internal error: the dstrain Python package reported "
					      "gradients in an unexpected order");
		if (status == 0)
			status = take_range(script, message, end, err);
		end = (size_t)message->ready.offset;
		if (end == 0)
			return status < 0 ? find_cause(script, err) : 0;
		if (script_receive(script, MESSAGE_READY, message, err) < 0)
			return -1;
	}
}

int script_gradients(struct backend *backend, model_ready *ready, void *arg,
		     struct backend_step *out, struct error *err)
{
	struct script *script = script_of(backend);
	struct link_message message;

	(void)out; /* the score comes with the update */
	script->ready = ready;
	script->ready_arg = arg;
	script->scale = script->keeps ? sync_take_scale(script->sync) : 1;
	return script_receive(script, MESSAGE_READY, &message, err) < 0
		       ? -1
		       : take_pass(script, &message, err);
}

/* Exchanges a further backward pass of the same step. */
static int repeat_pass(struct script *script, struct link_message *message, struct error *err)
{
	if (script->sync)
		sync_seek(script->sync, model_count(script->backend.model));
	if (take_pass(script, message, err) < 0)
		return -1;
	return script->sync ? sync_gradients(script->sync, err) : 0;
}

/* Releases the script after each backward pass, until it ends the step with *message. */
static int await_update(struct script *script, struct link_message *summed,
			struct link_message *message, struct error *err)
{
	for (;;) {
		summed->length = script->gathered.length;
		script->gathered.length = 0;
		if (link_send(&script->link, summed, script->gathered.data, err) < 0 ||
		    receive_reply(script, message, err) < 0)
			return -1;
		if (message->type != MESSAGE_READY)
			return expect(message, MESSAGE_UPDATED, err);
		if (repeat_pass(script, message, err) < 0)
			return -1;
	}
}

int script_update(struct backend *backend, size_t done, struct backend_step *out, struct error *err)
{
	struct script *script = script_of(backend);
	bool reads = script->wants &&
		     (!is_on_gpu(script) || sync_reads_weights(script->sync, script->step));
	struct link_message release = { .type = MESSAGE_SUMMED,
					.summed = { .sends_weights = reads,
						    .continues = backend->continues,
						    .scale = script->scale } };
	struct link_message message;

	if (backend->continues)
		release.summed.next_samples =
			count_samples(script, done + 1, &release.summed.next_fraction);
	if (await_update(script, &release, &message, err) < 0)
		return -1;
	script->changed = reads;
	script->stale = !reads;
	if (message.updated.has_loss && !isfinite(message.updated.mean_loss) && !backend->tolerates)
		return error_as(err, ERROR_DIVERGED,
				"the loss became NaN or infinite at step %zu; try a lower "
				"learning rate or gradient clipping",
				done + 1);
	*out = (struct backend_step){ .score = { .loss_sum = message.updated.mean_loss *
							     message.updated.samples,
						 .correct = (size_t)message.updated.correct,
						 .count = (size_t)message.updated.samples },
				      .lr = message.updated.lr,
				      .norm = NAN };
	script->lr = message.updated.lr;
	return 0;
}

int script_meet(struct backend *backend, size_t completed, size_t *finished, struct error *err)
{
	struct link_message message = { .type = MESSAGE_MEET,
					.meet = { .completed_steps = completed } };

	if (script_request(script_of(backend), &message, MESSAGE_MET, &message, err) < 0)
		return -1;
	*finished = (size_t)message.met.fewest_steps;
	return 0;
}

int script_finish(struct backend *backend, bool stopped, struct error *err)
{
	struct script *script = script_of(backend);
	struct link_message message = { .type = MESSAGE_END, .end = { .stopped = stopped } };

	/* The script never answers; this serves its requests until it exits. */
	script_request(script, &message, MESSAGE_END, &message, err);
	return script->link.finished ? 0 : error_prefix(err, "error after training finished");
}

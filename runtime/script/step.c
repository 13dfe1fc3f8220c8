/* The training steps of a script that called dstrain.attach. */
#include "runtime/script/step.h"

#include <math.h>

#include "runtime/data/core/data.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/activity.h"

/* Writes the samples of steps from `step` on, each after their number, as many as there is room
 * for. */
static int tell_order(struct script *script, uint64_t step, struct error *err)
{
	struct shard *shard = script->backend.shard;
	struct note note = { .type = NOTE_ORDERED, .ordered = { .first_step = step } };
	size_t used = 0, most = shard_most(shard) + 1;

	for (; used + most <= script->order_room; note.ordered.steps++) {
		size_t count, first, total, at = (size_t)(step + note.ordered.steps);
		const uint32_t *index = shard_step(shard, at, &count, &first, &total);
		size_t position = at % shard_steps_per_epoch(shard) * total + first;

		script->order[used++] = (uint32_t)count;
		for (size_t i = 0; i < count; i++)
			script->order[used++] =
				script->ordered ? (uint32_t)(position + i) : index[i];
	}
	return link_send(&script->link, &note, NULL, err);
}

/* Waits until the other ranks have made the same call, and gathers the last note's text unless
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
	struct note note = { .type = NOTE_GATHERED };
	struct buf all = { 0 };
	int status = -1;

	if (peers_announce(&script->peers, call, script->step, err) == 0 &&
	    await_peers(script, &all, err) == 0) {
		note.length = all.length;
		status = link_send(&script->link, &note, all.data, err);
	}
	buf_release(&all);
	return status;
}

/* Waits for a note that is not a request. */
static int hear_any(struct script *script, struct note *note, struct error *err)
{
	int status = 0;

	while (status == 0 && link_receive(&script->link, note, err) == 0) {
		if (note->type == NOTE_ORDER)
			status = tell_order(script, note->order.first_step, err);
		else if (note->type == NOTE_GATHER)
			status = gather(script, (enum peers_call)note->gather.purpose, err);
		else if (note->type == NOTE_FINISH)
			script->backend.finished = true;
		else
			return 0;
	}
	return -1;
}

static int expect(const struct note *note, enum note_type type, struct error *err)
{
	if (note->type == type)
		return 0;
	return error_set(err,
			 "the script sent message type %u instead of %d; it may be importing a "
			 "different version of the dstrain package (protocol error)",
			 note->type, (int)type);
}

int script_hear(struct script *script, enum note_type type, struct note *note, struct error *err)
{
	return hear_any(script, note, err) < 0 ? -1 : expect(note, type, err);
}

int script_ask(struct script *script, const struct note *question, enum note_type answer,
	       struct note *note, struct error *err)
{
	return link_send(&script->link, question, NULL, err) < 0
		       ? -1
		       : script_hear(script, answer, note, err);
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
	struct note note = { .type = NOTE_START };

	script->sync = sync;
	script->wants = !sync_leaves_weights(sync);
	script->changed = true;
	script->stale = false;
	return script_ask(script, &note, NOTE_INITIAL, &note, err);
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
	return script->backend.device && script->backend.device[0];
}

int script_load(struct backend *backend, size_t step, double *part, struct error *err)
{
	struct script *script = script_of(backend);
	struct note note = { .type = NOTE_STEP, .step = { .index = step } };

	note.step.flags = link_step_flags(script->changed, &backend->shares_state);
	script->step = step;
	note.step.samples = count_samples(script, step, part);
	note.step.fraction = *part;
	script->keeps = script->sync && is_on_gpu(script) && !backend->tolerates &&
			!(script->mode & SCRIPT_REPLICATED) && sync_leaves_gradient(script->sync);
	note.step.keeps_gradient = script->keeps;
	return backend->continues ? 0 : link_send(&script->link, &note, NULL, err);
}

/* Passes the gradients from the offset in `note` to `end` to the strategy, or skips them. */
static int take_range(struct script *script, const struct note *note, size_t end, struct error *err)
{
	size_t offset = (size_t)note->ready.offset;

	script->backend.gradient_scale = note->ready.loss_scale;
	if (!note->ready.skipped)
		script->ready(script->ready_arg, offset, end - offset);
	if ((note->ready.skipped || offset == 0) && await_peers(script, NULL, err) < 0)
		return -1;
	if (note->ready.skipped && script->sync)
		sync_seek(script->sync, offset);
	if (offset > 0 || note->length == 0)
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

/* Takes a backward pass, which begins with *note. Reads all of its notes even after losing a peer,
 * so that an elastic run can still ask the script for its state. */
static int take_pass(struct script *script, struct note *note, struct error *err)
{
	size_t end = model_count(script->backend.model);
	bool silent = note->ready.skipped && note->ready.offset == 0 &&
		      note->length == 0; /* a step within no_sync */
	int status = silent ? 0 : peers_announce(&script->peers, PEERS_BACKWARD, script->step, err);

	for (;;) {
		if (note->ready.offset > end)
			return error_set(err, "internal error: the dstrain Python package reported "
					      "gradients in an unexpected order");
		if (status == 0)
			status = take_range(script, note, end, err);
		end = (size_t)note->ready.offset;
		if (end == 0)
			return status < 0 ? find_cause(script, err) : 0;
		if (script_hear(script, NOTE_READY, note, err) < 0)
			return -1;
	}
}

int script_gradients(struct backend *backend, model_ready *ready, void *arg,
		     struct backend_step *out, struct error *err)
{
	struct script *script = script_of(backend);
	struct note note;

	(void)out; /* the score comes with the update */
	script->ready = ready;
	script->ready_arg = arg;
	script->scale = script->keeps ? sync_take_scale(script->sync) : 1;
	return script_hear(script, NOTE_READY, &note, err) < 0 ? -1 : take_pass(script, &note, err);
}

/* Exchanges a further backward pass of the same step. */
static int repeat_pass(struct script *script, struct note *note, struct error *err)
{
	if (script->sync)
		sync_seek(script->sync, model_count(script->backend.model));
	if (take_pass(script, note, err) < 0)
		return -1;
	return script->sync ? sync_gradients(script->sync, err) : 0;
}

/* Releases the script after each backward pass, until it ends the step with *note. */
static int await_update(struct script *script, struct note *summed, struct note *note,
			struct error *err)
{
	for (;;) {
		summed->length = script->gathered.length;
		script->gathered.length = 0;
		if (link_send(&script->link, summed, script->gathered.data, err) < 0 ||
		    hear_any(script, note, err) < 0)
			return -1;
		if (note->type != NOTE_READY)
			return expect(note, NOTE_UPDATED, err);
		if (repeat_pass(script, note, err) < 0)
			return -1;
	}
}

int script_update(struct backend *backend, size_t done, struct backend_step *out, struct error *err)
{
	struct script *script = script_of(backend);
	bool reads = script->wants &&
		     (!is_on_gpu(script) || sync_reads_weights(script->sync, script->step));
	struct note release = { .type = NOTE_SUMMED,
				.summed = { .sends_weights = reads,
					    .continues = backend->continues,
					    .scale = script->scale } };
	struct note note;

	if (backend->continues)
		release.summed.next_samples =
			count_samples(script, done + 1, &release.summed.next_fraction);
	if (await_update(script, &release, &note, err) < 0)
		return -1;
	script->changed = reads;
	script->stale = !reads;
	if (note.updated.has_loss && !isfinite(note.updated.mean_loss) && !backend->tolerates)
		return error_diverged(err,
				      "the loss became NaN or infinite at step %zu; try a lower "
				      "learning rate or gradient clipping",
				      done + 1);
	*out = (struct backend_step){ .score = { .loss_sum = note.updated.mean_loss *
							     note.updated.samples,
						 .correct = (size_t)note.updated.correct,
						 .count = (size_t)note.updated.samples },
				      .lr = note.updated.lr,
				      .norm = NAN };
	script->lr = note.updated.lr;
	return 0;
}

int script_meet(struct backend *backend, size_t completed, size_t *finished, struct error *err)
{
	struct note note = { .type = NOTE_MEET, .meet = { .completed_steps = completed } };

	if (script_ask(script_of(backend), &note, NOTE_MET, &note, err) < 0)
		return -1;
	*finished = (size_t)note.met.fewest_steps;
	return 0;
}

int script_finish(struct backend *backend, bool stopped, struct error *err)
{
	struct script *script = script_of(backend);
	struct note note = { .type = NOTE_END, .end = { .stopped = stopped } };

	/* The script never answers; this serves its requests until it exits. */
	script_ask(script, &note, NOTE_END, &note, err);
	return script->link.finished ? 0 : error_prefix(err, "error after training finished");
}

/* The phases of an unchanged script's training: initial weights, steps, and the final average. */
#include "lib/base/scoped.h"
#include "runtime/script/ddp.h"

#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/device/cpu.h"
#include "runtime/script/finish.h"
#include "runtime/script/group.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/activity.h"
#include "runtime/train/loop.h"
#include "runtime/train/sketcher.h"
#include "runtime/transport/transport.h"

/* Flags of MESSAGE_MEMORY. Keep in sync with dstrain/_ddp/status.py. */
enum {
	EXCHANGES = 1,
	REPLICATED = 4,
	LEAVES_MOMENTUM = 8,
	HOST_SUMS = 16,
	ASYNCHRONOUS = 32,
	SERVED = 64,
	ADAPTS = 128,
	COMPRESSES = 256,
	OBSTRUCTED = 512,
	DISTRUSTS = 1024
};

#define FINISH_POLL_S 0.02

static int mode_of(const struct ddp *ddp)
{
	const struct sync_strategy *strategy = job_strategy(ddp->job);
	bool served = strategy->async && strategy->payload == SYNC_PAYLOAD_UPDATES;

	return (ddp->observes ? 0 : EXCHANGES) | (strategy->replicated ? REPLICATED : 0) |
	       (ddp->leaves ? LEAVES_MOMENTUM : 0) | (ddp->backend.layout.slices ? HOST_SUMS : 0) |
	       (strategy->async ? ASYNCHRONOUS : 0) | (served ? SERVED : 0) |
	       (ddp->may_fall_back ? ADAPTS : 0) |
	       (strategy->payload == SYNC_PAYLOAD_RAW_GRADIENTS ? DISTRUSTS : 0) |
	       (ddp->may_fall_back || job_compresses(ddp->job) ? COMPRESSES : 0) |
	       (ddp->obstacle ? OBSTRUCTED : 0);
}

/* True if the script keeps the average of the ranks' weights in ddp_status.mean. */
static bool has_mean(const struct ddp *ddp)
{
	return (!ddp->observes || ddp->follows) && !ddp->sharded &&
	       !job_strategy(ddp->job)->replicated;
}

static int share_memory(struct ddp *ddp, struct error *err)
{
	size_t count = model_count(ddp->backend.model);
	size_t means = has_mean(ddp) ? model_count(backend_undivided(&ddp->backend)) : 0;
	struct link_message message = {
		.ddp_memory = { .order_words = sizeof(struct ddp_status) / sizeof(float) + means,
				.flags = mode_of(ddp),
				.sample_spacing = (double)sketcher_spacing(count) }
	};

	if (link_share(&ddp->link, count, &message, err) < 0)
		return -1;
	ddp->backend.weight = link_block(&ddp->link, SCRIPT_WEIGHT);
	ddp->backend.grad = link_block(&ddp->link, SCRIPT_GRADIENT);
	ddp->status = (struct ddp_status *)(void *)link_block(&ddp->link, SCRIPT_BLOCKS);
	return ddp_receive(ddp, MESSAGE_INITIAL, &message, err);
}

/* Strategies need identical initial weights. DDP has usually broadcast them already. */
static int equalise_weights(struct ddp *ddp, struct loop *loop, struct error *err)
{
	size_t bytes = model_count(ddp->backend.model) * sizeof(float);
	bool equal;

	if (coll_equal(loop->net, &loop->world, ddp->backend.weight, bytes, &equal, err) < 0)
		return -1;
	ddp->holds = true;
	ddp->changed = !equal || ddp->backend.layout.slices; /* all slices need the same flags */
	return equal ? 0
		     : coll_broadcast(loop->net, &loop->world, 0, ddp->backend.weight, bytes, err);
}

static int observe_steps(struct ddp *ddp, struct loop *loop, struct error *err)
{
	struct metrics *metrics = &loop->metrics;
	double before_s = group_service_times(ddp->service);
	struct link_message message;

	sync_clear_times(loop->sync); /* of a step that was abandoned */
	for (;;) {
		struct backend_step step;
		double total_s;

		activity_computes(loop->activity, ddp->steps + 1);
		if (ddp_receive(ddp, MESSAGE_UPDATED, &message, err) < 0)
			return ddp->left || ddp->rebuilds ? 0 : -1;
		ddp_take_update(ddp, &message, &step);
		total_s = group_service_times(ddp->service);
		metrics->compute_s = (double)message.ddp_updated.duration_us * 1e-6;
		metrics->begun = clock_now() - metrics->compute_s;
		metrics->other_comm_s = total_s - before_s;
		metrics->other_exposed_s = message.ddp_updated.waited_s;
		before_s = total_s;
		metrics_step(metrics, ddp->steps, &step.score, step.lr, 0);
	}
}

static int abandon_step(struct ddp *ddp, struct error *err)
{
	return sync_abandon(ddp->sync, err) < 0 ? -1 : sync_drain(ddp->sync, err);
}

/* Starts the strategy again, because its last average and momentum belong to other weights. */
static int follow_load(struct ddp *ddp, struct loop *loop, struct error *err)
{
	size_t count = model_count(ddp->backend.model);
	float *weight = ddp->backend.weight;
	bool equal;

	ddp->has_loaded = ddp->holds = false;
	if (abandon_step(ddp, err) < 0 || backend_fetch(&ddp->backend, err) < 0 ||
	    coll_equal(loop->net, &loop->world, weight, count * sizeof(*weight), &equal, err) < 0)
		return -1;
	if (!equal) {
		if (coll_allreduce(loop->net, &loop->world, COLL_AUTO, weight, count, err) < 0)
			return -1;
		cpu_scale(weight, 1 / (float)loop->world.count, count);
	}
	return ddp->reset(ddp->rebuild_arg, err);
}

/* Leaves the remaining steps to the script's process group. */
static int fall_back(struct ddp *ddp, struct loop *loop, struct error *err)
{
	struct link_message message = { .type = MESSAGE_FELL_BACK };
	const char *why = buf_text(&ddp->link.text);
	bool quantises;

	if (abandon_step(ddp, err) < 0 ||
	    loop->hooks.end(loop->hooks.arg, ddp->steps, why, &quantises, err) < 0)
		return -1;
	if (loop->metrics.rank == 0) {
		SCOPED_FREE char *text =
			xasprintf("--auto sums %s gradients in every step from now on, because %s",
				  quantises ? "8-bit" : "uncompressed", why);

		ddp->link.warn(ddp->link.warn_arg, text);
	}
	message.ddp_fell_back.differ = !sync_is_replicated(ddp->sync);
	message.ddp_fell_back.quantises = quantises;
	ddp->observes = true;
	return link_send(&ddp->link, &message, NULL, err) < 0 ? -1 : observe_steps(ddp, loop, err);
}

static int start_strategy(struct ddp *ddp, struct loop *loop, struct error *err)
{
	if (!job_strategy(ddp->job)->replicated && equalise_weights(ddp, loop, err) < 0)
		return -1;
	return loop->hooks.start ? loop->hooks.start(loop->hooks.arg, err) : 0;
}

/* Records the script's local steps until it requests a new strategy, or ends. */
static int suspend(struct ddp *ddp, struct loop *loop, struct error *err)
{
	struct link_message message = { .type = MESSAGE_SUSPENDED };

	abandon_step(ddp, IGNORE_ERROR);
	ddp->suspended = true;
	if (ddp->rebuilds) /* the script has learnt of the loss from other ranks */
		return 0;
	if (ddp->steps > loop->metrics.last.step)
		metrics_step(&loop->metrics, ddp->steps, &(struct score){ 0 }, ddp->lr, 0);
	link_send(&ddp->link, &message, NULL, err); /* the script may have ended meanwhile */
	return observe_steps(ddp, loop, err);
}

/* A step begins before the script knows whether it will take it, so the last one is abandoned. */
static int exchange_steps(struct ddp *ddp, struct loop *loop, struct error *err)
{
	for (;;) {
		if (job_strategy(ddp->job)->async &&
		    sync_await_step(ddp->sync, ddp->backend.weight, err) < 0)
			return -1;
		if (net_is_dropped(loop->all, -1))
			return error_peer(err, "a rank was lost");
		if (train_step(loop, ddp->steps, ddp->steps, err) == 0 ||
		    (ddp->has_loaded && follow_load(ddp, loop, err) == 0))
			continue;
		if (ddp->falls_back)
			return fall_back(ddp, loop, err);
		return ddp->left && !ddp->stepping ? 0 : -1;
	}
}

/* Continues exchange_steps on the remaining ranks after each loss. */
static int outlast_losses(struct ddp *ddp, struct loop *loop, struct error *err)
{
	int status = exchange_steps(ddp, loop, err);

	while (status < 0 && !ddp->left && !ddp->falls_back &&
	       (ddp->rebuilds || err->kind == ERROR_PEER) && net_await_drop(loop->all, -1)) {
		status = suspend(ddp, loop, err);
		if (!ddp->rebuilds)
			break;
		if (ddp->link.text.length != (size_t)net_world(loop->all))
			return error_set(err, "invalid list of lost ranks (protocol error)");
		loop->first_step = ddp->steps;
		ddp->backend.offload = NULL;
		if (ddp->rebuild(ddp->rebuild_arg, buf_text(&ddp->link.text), err) < 0)
			return -1;
		ddp->sync = loop->sync;
		ddp->share = 1.0 / loop->world.count;
		ddp->suspended = ddp->rebuilds = ddp->stepping = ddp->changed = ddp->holds = false;
		status = start_strategy(ddp, loop, err) < 0 ? -1 : exchange_steps(ddp, loop, err);
	}
	return status;
}

/* Other asynchronous ranks may need this one until rank 0 calls the final cut. */
static int await_last_cut(struct ddp *ddp, struct error *err)
{
	float *weight = ddp->backend.weight;
	struct sync_cut cut;
	int status;

	while ((status = sync_await_step(ddp->sync, weight, err)) > 0) {
		clock_sleep(FINISH_POLL_S);
		if (job_strategy(ddp->job)->async->needs_partners &&
		    sync_weights(ddp->sync, ddp->step, weight, err) < 0)
			return -1;
	}
	return status < 0 ? -1 : sync_cut(ddp->sync, weight, &cut, err);
}

int ddp_train(struct ddp *ddp, struct loop *loop, struct error *err)
{
	struct finish_report report = { .trained = true };
	int status;

	ddp->sync = loop->sync;
	ddp->metrics = &loop->metrics;
	ddp->may_fall_back = loop->hooks.end != NULL;
	if (share_memory(ddp, err) < 0 || (!ddp->observes && start_strategy(ddp, loop, err) < 0))
		return -1;
	recovery_init(&loop->recovery, &loop->parts, 0, false);
	metrics_start(&loop->metrics);
	status = (ddp->observes ? observe_steps : outlast_losses)(ddp, loop, err);
	ddp->status->defers_stop = false; /* the script may have died */
	if (status < 0)
		return -1;
	activity_waits(loop->activity);
	report.steps = ddp->steps;
	report.weights = ddp->status->final_steps > 0;
	if (finish_send(ddp->finish, report, err) < 0)
		return -1;
	ddp->finished = true;
	if (ddp->observes || ddp->suspended)
		return 0;
	if (abandon_step(ddp, err) < 0)
		return net_await_drop(loop->all, -1) ? 0 : -1;
	return job_strategy(ddp->job)->async ? await_last_cut(ddp, err) : 0;
}

int ddp_save_mean(struct ddp *ddp, struct loop *loop, struct error *err)
{
	const struct ddp_status *status = ddp->status;
	size_t steps = status ? (size_t)status->final_steps : 0;
	const struct model *model = backend_undivided(&ddp->backend);

	if (steps == 0 || !has_mean(ddp))
		return 0;
	if (status->nonfinite)
		return error_as(err, ERROR_DIVERGED,
				"the final weights are NaN or infinite (first seen in '%s'); "
				"try a lower learning rate or gradient clipping",
				model_tensors(model, &(size_t){ 0 })[status->nonfinite - 1].name);
	/* An empty evaluation reports the traffic since the last step. */
	metrics_eval(&loop->metrics, steps, &(struct backend_test){ 0 }, NULL, &(struct best){ 0 });
	if (status->has_mean ||
	    loop->sender.rank > 0) /* or the orchestrator drops the checkpoint */
		checkpoint_save_model(&ddp->backend, ddp->type, status->mean, steps, &loop->sender);
	return 0;
}

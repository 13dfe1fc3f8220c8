/* The training backend for an unchanged DistributedDataParallel script: setup and one step. */
#include "runtime/script/ddp.h"

#include <math.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"
#include "runtime/exchange/offload.h"
#include "runtime/exchange/overflow.h"
#include "runtime/job/job.h"
#include "runtime/script/finish.h"
#include "runtime/script/group.h"
#include "runtime/script/outline.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/metrics.h"

enum { IDLE_MS = 20, SILENT_S = 10 };

static struct ddp *ddp_of(struct backend *backend)
{
	return (struct ddp *)(void *)backend;
}

bool ddp_needs_exchange(const struct job *job)
{
	const struct fault_params *fault = &job->fault;

	return !job_strategy(job)->only_sums || job_compresses(job) || fault->kind != FAULT_NONE ||
	       fault->compute_s > 0 || fault->probability > 0 || fault->permanent.count;
}

/* Handles the messages that are no part of a step. The script may send some for a strategy that
 * has ended. */
static bool take_other(struct ddp *ddp, const struct link_message *message)
{
	if (message->type != MESSAGE_ATTACH || !ddp->metrics)
		return ddp->suspended &&
		       (message->type == MESSAGE_READY || message->type == MESSAGE_FETCHED ||
			message->type == MESSAGE_RESET);
	outbox_send_text(ddp->metrics->outbox, CONTROL_OUTLINE, ddp->metrics->rank,
			 buf_text(&ddp->link.text)); /* a further model */
	return true;
}

int ddp_receive(struct ddp *ddp, enum link_message_type type, struct link_message *message,
		struct error *err)
{
	int status;

	while ((status = link_receive(&ddp->link, message, err)) == 0 && take_other(ddp, message))
		;
	ddp->left = status == 0 ? message->type == MESSAGE_LEAVE : ddp->link.closed;
	ddp->falls_back = status == 0 && message->type == MESSAGE_FALL_BACK && ddp->may_fall_back;
	ddp->rebuilds = status == 0 && message->type == MESSAGE_REBUILD;
	ddp->has_loaded = status == 0 && message->type == MESSAGE_RESET;
	if (status == 0 && message->type == MESSAGE_LEAVE)
		return error_set(err, "the script ended in the middle of a step");
	if (status == 0 && message->type != type)
		return error_set(err,
				 "the script sent message type %u instead of %d (protocol error)",
				 message->type, (int)type);
	return status;
}

int ddp_await_model(struct ddp *ddp, struct error *err)
{
	struct link_message message;

	if (ddp_receive(ddp, MESSAGE_ATTACH, &message, err) < 0)
		return ddp->left ? 0 : -1;
	ddp->backend.outline = xstrdup(buf_text(&ddp->link.text));
	return 0;
}

/* The script lists what prevents an exchange, because only this side knows whether one is wanted.
 */
static int check_obstacles(struct ddp *ddp, const struct json *json, struct error *err)
{
	const struct sync_strategy *strategy = job_strategy(ddp->job);
	const struct json *obstacles = json_get(json, "obstacles");
	const char *text = json_get_text(obstacles, "any");

	if (!text && strategy->gradients)
		text = json_get_text(obstacles, "gradients");
	if (!text && !strategy->replicated)
		text = json_get_text(obstacles, "weights");
	if (!text)
		return 0;
	if (job_adapts(ddp->job)) {
		ddp->observes = true;
		ddp->obstacle = xasprintf(
			"--auto sums uncompressed gradients in every step, because %s", text);
		return 0;
	}
	return error_set(err,
			 "cannot use sync=%s with compress=%s, because %s; run it with sync=bsp "
			 "and compress=none",
			 strategy->entry.name, job_scheme(ddp->job), text);
}

static bool corrupts_gradients(const struct job *job)
{
	return job->fault.kind != FAULT_NONE || fault_is_noisy(&job->fault);
}

int ddp_prepare(struct ddp *ddp, const struct job *job, unsigned world, struct error *err)
{
	struct backend *backend = &ddp->backend;
	SCOPED_JSON struct json *json = json_parse(backend->outline, strlen(backend->outline), err);

	if (!json || outline_read(backend, json, err) < 0 ||
	    outline_optimizer(backend, json, job, world, &ddp->leaves, err) < 0)
		return -1;
	ddp->job = job = backend->job;
	ddp->share = 1.0 / world;
	ddp->observes = !ddp_needs_exchange(job);
	if (!ddp->observes && check_obstacles(ddp, json, err) < 0) {
		if (world > 1)
			return -1;
		ddp->observes = true; /* there is nothing to exchange */
	}
	ddp->slices = (int)json_get_count(json, "slices", 0);
	ddp->sharded = json_get_bool(json, "sharded", false);
	backend->offloads = json_get_bool(json, "offloads", false) && !corrupts_gradients(job);
	backend->halves =
		json_get_bool(json, "halves", false) && job_adapts(job) && !corrupts_gradients(job);
	ddp->type = xstrdup(json_get_text_or(json, "type", "F32"));
	backend->steps = job->params.steps;
	return 0;
}

int ddp_take_slice(struct ddp *ddp, int index, double share, struct error *err)
{
	struct backend *backend = &ddp->backend;
	SCOPED_JSON struct json *json = json_parse(backend->outline, strlen(backend->outline), err);

	backend->layout = (struct backend_layout){ .whole = backend->model,
						   .member = (size_t)index,
						   .slices = (size_t)ddp->slices };
	backend->model = NULL;
	ddp->observes = ddp->follows = index >= ddp->slices;
	ddp->share = share;
	return json ? outline_model(&backend->model, json_get(json, "slice"), err) : -1;
}

/* The script serves requests while it waits for its next step, when its gradient is unused. The
 * communication thread requests factors after the last MESSAGE_READY, while the training thread
 * waits for it. */
static int request_range(void *arg, const struct offload_request *request, struct error *err)
{
	struct ddp *ddp = arg;
	struct link_message message = { .type = MESSAGE_RANGE,
					.ddp_range = { request->offset, request->count,
						       request->factor, request->action } };

	if (request->action != OFFLOAD_FETCH)
		memcpy(ddp->backend.grad + request->offset, request->operand + request->offset,
		       request->count * sizeof(float));
	link_send(&ddp->link, &message, NULL, err);
	return ddp_receive(ddp, MESSAGE_FETCHED, &message, err);
}

/* Between steps. The script takes the weights back before the next. */
static int ddp_fetch(struct backend *backend, struct error *err)
{
	struct ddp *ddp = ddp_of(backend);
	struct link_message message = { .type = MESSAGE_FETCH };

	ddp->changed = true;
	if (ddp->holds)
		return 0;
	ddp->holds = true;
	link_send(&ddp->link, &message, NULL, err);
	return ddp_receive(ddp, MESSAGE_FETCHED, &message, err);
}

/* A script that does not encode still passes its weights in ranges, if the strategy allows it. */
static int ddp_load(struct backend *backend, size_t step, double *part, struct error *err)
{
	struct ddp *ddp = ddp_of(backend);
	struct link_message message = { .type = MESSAGE_STEP, .ddp_step = { .index = ddp->steps } };
	size_t bytes = corrupts_gradients(ddp->job) ? 0 : ddp->link.block * sizeof(float);
	struct offload_device device = { (unsigned char *)link_block(&ddp->link, SCRIPT_OTHER),
					 backend->offloads ? bytes : 0, bytes, request_range, ddp };
	bool differs = !sync_is_replicated(ddp->sync),
	     whole = sync_needs(ddp->sync, step).count > 0;
	const struct offload *offload =
		sync_offload(ddp->sync, backend->offloads || !whole ? &device : NULL);
	bool sums = backend->halves && sync_delegate_sums(ddp->sync);
	bool keeps = !sync_uses_gradients(ddp->sync);
	bool stays = offload && offload->device.request;
	bool frees = !whole && (!differs || (stays && !ddp->holds)); /* a first step reads them */

	message.ddp_step.flags = link_step_flags(ddp->changed, &backend->shares_state) |
				 (keeps ? STEP_KEEPS_GRADIENT : 0) |
				 (stays ? STEP_KEEPS_WEIGHTS : 0) | (differs ? STEP_DIFFERS : 0) |
				 (frees ? STEP_FREES_WEIGHTS : 0) | (sums ? STEP_SUMS_ITSELF : 0);
	ddp->step = step;
	ddp->changed = differs ? sync_reads_weights(ddp->sync, step) : whole;
	ddp->holds = ddp->changed && !stays;
	message.ddp_step.sends_weights = ddp->changed;
	message.ddp_step.fraction = *part =
		keeps || job_strategy(ddp->job)->own_samples ? 1 : ddp->share;
	backend->offload = offload;
	message.length = offload && (offload->layout.width || offload->layout.rank)
				 ? sizeof(offload->layout)
				 : 0;
	link_send(&ddp->link, &message, offload, err); /* the next receive reports a failure */
	return 0;
}

/*
 * Some asynchronous strategies make a rank wait for partners, which may themselves be waiting for
 * it in one of the script's collectives. A rank therefore averages without training while its
 * script is in a collective. NCCL's collectives are invisible here, so a long silence counts too.
 */
static int idle(struct ddp *ddp, struct error *err)
{
	struct pollfd script = { .fd = ddp->link.socket, .events = POLLIN };
	float *weight = ddp->backend.weight, *before = link_block(&ddp->link, SCRIPT_OTHER);
	size_t count = model_count(ddp->backend.model);
	double since = clock_now();

	ddp->idled = false;
	while (poll(&script, 1, IDLE_MS) <= 0) {
		if (!group_service_is_busy(ddp->service) && clock_now() < since + SILENT_S)
			continue;
		if (!ddp->idled)
			memcpy(before, weight, count * sizeof(*weight));
		ddp->idled = true;
		if (sync_weights(ddp->sync, ddp->step, weight, err) < 0 ||
		    sync_await_step(ddp->sync, weight, err) < 0)
			return -1;
	}
	if (ddp->idled) /* the script's weights lack this change; ddp_update applies it */
		cpu_axpy(before, -1, weight, count);
	return 0;
}

/* Passes on single tensors, so that buckets do not depend on DDP's, which change after a step. */
static int ddp_gradients(struct backend *backend, model_ready *ready, void *arg,
			 struct backend_step *out, struct error *err)
{
	struct ddp *ddp = ddp_of(backend);
	const struct sync_async *async = job_strategy(ddp->job)->async;
	size_t left;
	const struct tensor *tensors = model_tensors(backend->model, &left);
	struct link_message message;

	if (async && async->needs_partners && idle(ddp, err) < 0)
		return -1;
	do {
		if (ddp_receive(ddp, MESSAGE_READY, &message, err) < 0)
			return -1;
		if (!async)
			finish_expect(ddp->finish, ddp->steps + 1);
		ddp->stepping = true;
		backend->gradient_scale = message.ddp_ready.loss_scale;
		if (backend->gradient_scale == 0 && sync_is_replicated(ddp->sync) &&
		    !exchange_is_plain(ddp->metrics->exchange))
			backend->gradient_scale = 1; /* the script may skip an overflow itself */
		for (; left > message.ddp_ready.tensor; left--)
			if (tensors[left - 1].count)
				ready(arg, tensors[left - 1].offset, tensors[left - 1].count);
	} while (left > 0);
	out->waited_s = (double)message.ddp_ready.waited_us * 1e-6;
	return 0;
}

bool ddp_note_stop(struct ddp *ddp, enum ddp_stop stop)
{
	if (!ddp->status)
		return false;
	ddp->status->stop = stop;
	return ddp->status->defers_stop;
}

void ddp_take_update(struct ddp *ddp, const struct link_message *message, struct backend_step *out)
{
	double loss = message->ddp_updated.mean_loss;
	bool known = isfinite(loss);

	out->score = (struct score){ .loss_sum = known ? loss : 0, .count = known };
	ddp->backend.needs_equal = message->ddp_updated.needs_equal;
	ddp->backend.gpu_spare_bytes = 0x1p20 * message->ddp_updated.gpu_spare_mib;
	ddp->lr = out->lr = message->ddp_updated.lr;
	ddp->steps++;
}

static int ddp_update(struct backend *backend, size_t done, struct backend_step *out,
		      struct error *err)
{
	struct ddp *ddp = ddp_of(backend);
	struct link_message message = { .type = MESSAGE_SUMMED };
	bool overflows = overflow_is_unscaled(ddp->metrics->exchange);

	(void)done;
	message.summed.scale = backend->offload ? backend->offload->factor : 1;
	if (overflows)
		message.summed.scale = NAN; /* the script then checks its weights */
	link_send(&ddp->link, &message, NULL, err);
	if (ddp_receive(ddp, MESSAGE_UPDATED, &message, err) < 0)
		return -1;
	if (overflows && ddp->status->nonfinite)
		return error_as(err, ERROR_DIVERGED,
				"the script applied a NaN or infinite gradient at step %zu; "
				"skip such updates, or try a lower learning rate",
				ddp->steps + 1);
	if (ddp->idled)
		cpu_axpy(backend->weight, -1, link_block(&ddp->link, SCRIPT_OTHER),
			 model_count(backend->model));
	ddp->stepping = false;
	backend->paused_s = job_strategy(ddp->job)->replicated ? 0 : message.ddp_updated.waited_s;
	ddp_take_update(ddp, &message, out);
	return 0;
}

static double ddp_rate(const struct backend *backend, size_t step)
{
	(void)step; /* only the script knows its schedule */
	return ((const struct ddp *)(const void *)backend)->lr;
}

static void ddp_free(struct backend *backend)
{
	struct ddp *ddp = ddp_of(backend);

	link_close(&ddp->link);
	free(ddp->obstacle);
	free(ddp->type);
	model_free(backend->model);
}

const struct backend_ops ddp_ops = {
	.load = ddp_load,
	.gradients = ddp_gradients,
	.update = ddp_update,
	.fetch = ddp_fetch,
	.rate = ddp_rate,
	.free = ddp_free,
};

/* Metrics of a rank's steps and evaluations, sent to the orchestrator. */
#include "runtime/train/metrics.h"

#include <math.h>

#include "lib/base/buf.h"
#include "lib/base/wire.h"
#include "lib/protocol/class_scores.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/exchange/exchange.h"
#include "runtime/job/backend.h"
#include "runtime/sync/core/sync.h"
#include "runtime/transport/transport.h"

void metrics_begin(struct metrics *metrics)
{
	metrics->begun = metrics->lap = clock_now();
	metrics->data_s = metrics->compute_s = 0;
}

static double lap(struct metrics *metrics)
{
	double now = clock_now(), passed = now - metrics->lap;

	metrics->lap = now;
	return passed;
}

void metrics_data(struct metrics *metrics)
{
	metrics->data_s += lap(metrics);
}

void metrics_compute(struct metrics *metrics)
{
	metrics->compute_s += lap(metrics);
}

void metrics_other(struct metrics *metrics)
{
	lap(metrics);
}

void metrics_start(struct metrics *metrics)
{
	metrics->start = net_payload_sent(metrics->net);
	net_watch_queues(metrics->net);
}

/* Traffic since the previous record. */
static struct traffic traffic_of(struct metrics *metrics, const struct coder_report *coded)
{
	struct net_bytes sent = net_bytes(metrics->net);
	uint64_t payload = sent.payload_sent - metrics->start;
	struct traffic now = {
		.payload = payload,
		.header = sent.header_sent,
		.control = sent.control_sent + metrics->start,
		.payload_fp32 = payload + (uint64_t)exchange_saved(metrics->exchange),
		.coded = coded->bytes,
		.coordinates = coded->coordinates,
	};
	struct traffic since = traffic_between(&metrics->before, &now);

	metrics->before = now;
	return since;
}

void metrics_step(struct metrics *metrics, size_t step, const struct score *score, double lr,
		  double gradient_norm)
{
	struct sync_times times = sync_times(metrics->sync);
	struct coder_report coded = exchange_report(metrics->exchange);
	/* An asynchronous rank waits for its partners before the step begins. */
	double before_s = fmin(times.waited_s, fmax(metrics->begun - metrics->ended, 0));
	struct control_step record = {
		.step = step,
		.loss_sum = score->loss_sum * metrics->loss_scale,
		.correct = score->correct,
		.count = score->count,
		.ignored = score->ignored,
		.padding = score->padding,
		.lr = lr,
		.gradient_norm = gradient_norm,
		.data_s = metrics->data_s,
		.compute_s = metrics->compute_s - times.sums_s - metrics->other_exposed_s,
		.comm_s = times.comm_s + metrics->other_comm_s,
		.exposed_comm_s = times.exposed_s + metrics->other_exposed_s,
		.step_s = clock_now() - metrics->begun + before_s,
		.traffic = traffic_of(metrics, &coded),
		.level = coded.level,
		.epsilon = coded.epsilon,
		.drift = sync_drift(metrics->sync),
		.sketch = metrics->sketch,
	};
	struct buf frame = { 0 };
	int sender;

	record.queued_s = net_queue_delay(metrics->net, &sender);
	record.queued_from = (uint32_t)sender;
	metrics->last = record;
	metrics->ended = clock_now();
	control_put_step(&frame, CONTROL_STEP, metrics->rank, &record);
	outbox_send(metrics->outbox, &frame);
	/* Very short steps outpace the orchestrator. Checkpoints alone never queue this much. */
	outbox_wait(metrics->outbox, 2 * OUTBOX_FILE_BYTES, metrics->ended + 1);
}

/* Classes come first, so that they are there when the evaluation is complete. */
static void send_classes(struct metrics *metrics, size_t step, const struct class_scores *classes)
{
	struct buf frame = { 0 }, payload = { 0 };

	wire_put_u64(&payload, step);
	class_scores_put(&payload, classes);
	control_put(&frame, CONTROL_CLASSES, metrics->rank, payload.data, payload.length);
	outbox_send(metrics->outbox, &frame);
	buf_release(&payload);
}

void metrics_eval(struct metrics *metrics, size_t step, const struct backend_test *slice,
		  const struct score *own, const struct best *best)
{
	const struct score *score = &slice->score;
	struct coder_report coded = exchange_report(metrics->exchange);
	struct control_step record = { .step = step,
				       .loss_sum = score->loss_sum * metrics->loss_scale,
				       .correct = score->correct,
				       .count = score->count,
				       .traffic = traffic_of(metrics, &coded),
				       .drift = drift_none(),
				       .best = *best };
	struct buf frame = { 0 };

	if (slice->classes && slice->classes->classes)
		send_classes(metrics, step, slice->classes);
	if (own) {
		record.drift.worst_loss = own->loss_sum * metrics->loss_scale / (double)own->count;
		record.drift.worst_accuracy = (double)own->correct / (double)own->count;
	}
	control_put_step(&frame, CONTROL_EVAL, metrics->rank, &record);
	outbox_send(metrics->outbox, &frame);
}

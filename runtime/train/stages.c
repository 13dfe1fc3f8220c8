/*
 * The 1F1B schedule (Narayanan et al., "Memory-efficient pipeline-parallel DNN training", ICML
 * 2021) on a ring: stage 0 has the embedding as well as the head. Start reading at run_first and
 * run_later. The order of the passes is fixed, so results do not depend on timing.
 */
#include "runtime/train/stages.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/coll/coll.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/loader.h"
#include "runtime/device/cpu.h"
#include "runtime/device/kernels.h"
#include "runtime/job/job.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_stages.h"
#include "runtime/model/stage.h"
#include "runtime/train/activity.h"
#include "runtime/train/rank_state.h"
#include "runtime/transport/transport.h"

/* Messages to and from the two neighbours. Micro-batch k uses buffer k modulo the window. */
enum flow { IN, DOUT, OUT, DIN, FLOWS };

struct stages {
	struct model *model; /* borrowed, like the next four */
	struct loader *loader;
	struct net *net;
	const struct group *ring;
	struct activity *activity;
	double whole_flops;	       /* model_flops of all stages together */
	size_t micro_batches;	       /* maximum of a batch */
	size_t window;		       /* micro-batches in flight; stage 0 follows stage 1 */
	size_t element_bytes;	       /* in a message */
	size_t buffer_bytes;	       /* of the longest message */
	unsigned char *buffers[FLOWS]; /* [window][buffer_bytes] */
	float *unpacked;	       /* for bfloat16 messages; otherwise NULL */
	struct batch *micro;	       /* [micro_batches] */
};

/* State of one stages_run. */
struct run {
	struct stages *stages;
	const struct stages_call *call;
	struct backend_step *out;
	struct error *err;
	size_t count;		  /* micro-batches */
	bool takes_dout, has_din; /* gradients arrive, and leave */
	struct coll_lane lanes[FLOWS];
};

static void warn_of_bubble(const struct backend_env *env, size_t micro_batches)
{
	size_t stages = env->position.count[AXIS_STAGE];
	double bubble = stages_bubble(stages, micro_batches);
	SCOPED_FREE char *text = NULL;

	if (bubble <= 0.25 || !env->warn || env->rank || env->position.index[AXIS_STAGE] ||
	    env->position.index[AXIS_TENSOR])
		return;
	text = xasprintf("the %zu pipeline stages will be idle for %.0f %% of each step, which has "
			 "only %zu micro-batch%s; raise train.batch%s to get at least %zu",
			 stages, 100 * bubble, micro_batches, micro_batches == 1 ? "" : "es",
			 env->job->params.micro_batch > 1 ? " or lower train.micro_batch" : "",
			 3 * (stages - 1));
	env->warn(env->warn_arg, text);
}

static void allocate_buffers(struct stages *stages, size_t floats, bool bf16)
{
	stages->element_bytes = bf16 ? sizeof(uint16_t) : sizeof(float);
	stages->buffer_bytes = floats * stages->element_bytes;
	for (enum flow flow = 0; flow < FLOWS; flow++)
		stages->buffers[flow] = xaligned(stages->window * stages->buffer_bytes);
	stages->unpacked = bf16 ? xaligned(floats * sizeof(float)) : NULL;
	stages->micro = xcalloc(stages->micro_batches, sizeof(*stages->micro));
}

struct stages *stages_new(const struct backend_env *env, const struct rank_state *own,
			  const struct model *whole)
{
	size_t samples = shard_most(own->shard), stage = env->position.index[AXIS_STAGE];
	size_t micro_batch = job_part_batch(env->job, samples);
	struct stages *stages = xcalloc(1, sizeof(*stages));

	stages->model = own->model;
	stages->loader = own->loader;
	stages->activity = env->activity;
	stages->whole_flops = model_flops(whole);
	stages->micro_batches = stages_micro_batches(samples, micro_batch);
	stages->window = stages_in_flight(stage ? stage : 1, env->position.count[AXIS_STAGE],
					  stages->micro_batches);
	allocate_buffers(stages, micro_batch * env->train->labels * stage_width(own->model),
			 env->job->parallel.wire == PARALLEL_WIRE_BF16);
	warn_of_bubble(env, stages->micro_batches);
	return stages;
}

void stages_join(struct stages *stages, const struct backend_peers *peers)
{
	stages->net = peers->all;
	stages->ring = peers->stages;
}

void stages_free(struct stages *stages)
{
	if (!stages)
		return;
	for (enum flow flow = 0; flow < FLOWS; flow++)
		free(stages->buffers[flow]);
	free(stages->unpacked);
	free(stages->micro);
	free(stages);
}

static void *buffer_of(const struct stages *stages, enum flow flow, size_t k)
{
	return stages->buffers[flow] + k % stages->window * stages->buffer_bytes;
}

static int peer_of(const struct stages *stages, enum flow flow)
{
	return group_neighbour(stages->ring, flow == OUT || flow == DOUT ? 1 : -1);
}

static uint64_t tag_of(const struct stages *stages, enum flow flow)
{
	return coll_tag(&(struct coll_call){ .group = stages->ring,
					     .kind = flow == IN || flow == OUT ? COLL_FORWARD
									       : COLL_BACKWARD });
}

static size_t floats_of(const struct stages *stages, size_t k)
{
	return stages->micro[k].count * stages->micro[k].length * stage_width(stages->model);
}

/* Posts a receive for every buffer whose message has been used. */
static void post_receives(struct run *run, enum flow flow)
{
	struct stages *stages = run->stages;
	struct coll_lane *lane = &run->lanes[flow];

	while (lane->posted < numbers_min(run->count, lane->finished + stages->window)) {
		void *buffer = buffer_of(stages, flow, lane->posted);

		net_post_recv_up_to(stages->net, peer_of(stages, flow), tag_of(stages, flow),
				    buffer, stages->buffer_bytes, coll_lane_next(lane));
	}
}

static int await_oldest(struct run *run, enum flow flow)
{
	struct activity_pause pause = activity_pause(run->stages->activity);
	int status = coll_lane_wait(run->stages->net, &run->lanes[flow], 1, run->err);

	run->out->waited_s += activity_resume(&pause);
	return status;
}

/* Waits for the message of micro-batch k. Later stages learn the length of its samples from the
 * size of the activations. Returns NULL on failure. */
static const float *take_message(struct run *run, enum flow flow, size_t k)
{
	struct stages *stages = run->stages;
	struct batch *micro = &stages->micro[k];
	size_t position = micro->count * stage_width(stages->model) * stages->element_bytes;
	size_t bytes;

	if (await_oldest(run, flow) < 0)
		return NULL;
	bytes = net_received(&run->lanes[flow].requests[k % stages->window]);
	if (micro->length == 0)
		micro->length = bytes && position ? bytes / position : 1;
	if (bytes != position * micro->length) {
		error_peer(run->err, "rank %d sent activations of the wrong size (protocol error)",
			   peer_of(stages, flow));
		return NULL;
	}
	if (!stages->unpacked)
		return buffer_of(stages, flow, k);
	memset(stages->unpacked, 0, floats_of(stages, k) * sizeof(float));
	kernels()->bfloat_add(stages->unpacked, buffer_of(stages, flow, k), 1,
			      floats_of(stages, k));
	return stages->unpacked;
}

/* Returns the array that send_message reads, once its buffer is free, or NULL on failure. */
static float *begin_message(struct run *run, enum flow flow, size_t k)
{
	const struct coll_lane *lane = &run->lanes[flow];

	if (lane->posted - lane->finished == lane->capacity && await_oldest(run, flow) < 0)
		return NULL;
	return run->stages->unpacked ? run->stages->unpacked : buffer_of(run->stages, flow, k);
}

static void send_message(struct run *run, enum flow flow, size_t k)
{
	struct stages *stages = run->stages;
	void *buffer = buffer_of(stages, flow, k);

	if (stages->unpacked)
		kernels()->bfloat_pack(buffer, stages->unpacked, floats_of(stages, k));
	net_post_send(stages->net, peer_of(stages, flow), tag_of(stages, flow), buffer,
		      floats_of(stages, k) * stages->element_bytes,
		      coll_lane_next(&run->lanes[flow]));
}

static struct stage_call call_of(const struct run *run, size_t k)
{
	return (struct stage_call){ .weight = run->call->weight,
				    .batch = &run->stages->micro[k],
				    .slot = k % run->stages->window,
				    .grad = run->call->grad,
				    .ready = run->call->ready,
				    .arg = run->call->arg };
}

/* Ends a pass of `flops` per sample that began at `start`. */
static int end_pass(const struct run *run, size_t k, double start, double flops)
{
	const struct stages *stages = run->stages;
	const struct stages_call *call = run->call;

	if (call->pass_done && call->batch->count)
		call->pass_done(call->arg, start,
				flops / stages->whole_flops * (double)stages->micro[k].count /
					(double)call->batch->count);
	return model_check(stages->model, run->err);
}

static int check_finite(const struct run *run, double value)
{
	if (isfinite(value) || !run->call->strict)
		return 0;
	return error_as(run->err, ERROR_DIVERGED, "stage %d", run->stages->ring->index);
}

/* Runs the embedding on stage 0, and the blocks on later stages. */
static int forward_pass(struct run *run, size_t k)
{
	struct model *model = run->stages->model;
	struct stage_call call = call_of(run, k);
	bool first = run->stages->ring->index == 0;
	const float *in = first ? NULL : take_message(run, IN, k);
	float *out = first || in ? begin_message(run, OUT, k) : NULL;
	double start = clock_now();

	if (!out)
		return -1;
	if (first) {
		stage_front(model, &call, out);
	} else {
		stage_forward(model, &call, in, out);
		post_receives(run, IN);
	}
	if (end_pass(run, k, start, first ? 0 : model_flops(model) / 3) < 0 ||
	    check_finite(run, cpu_sum_squares(out, floats_of(run->stages, k))) < 0)
		return -1;
	send_message(run, OUT, k);
	return 0;
}

/* Runs both passes of the last blocks and the head, on stage 0. */
static int head_pass(struct run *run, size_t k)
{
	struct model *model = run->stages->model;
	struct stage_call call = call_of(run, k);
	const float *in = take_message(run, IN, k);
	float *din = in ? begin_message(run, DIN, k) : NULL;
	double start = clock_now();
	struct score score;

	if (!din)
		return -1;
	stage_back(model, &call, in, din, &score);
	post_receives(run, IN);
	if (end_pass(run, k, start, model_flops(model)) < 0 ||
	    check_finite(run, score.loss_sum) < 0)
		return -1;
	if (run->has_din)
		send_message(run, DIN, k);
	score_add(&run->out->score, &score);
	return 0;
}

/* The reverse of forward_pass. */
static int backward_pass(struct run *run, size_t k)
{
	struct model *model = run->stages->model;
	struct stage_call call = call_of(run, k);
	bool first = run->stages->ring->index == 0;
	const float *dout = take_message(run, DOUT, k);
	float *din = dout && !first ? begin_message(run, DIN, k) : NULL;
	double start = clock_now();

	if (!dout || (!first && !din))
		return -1;
	if (first)
		stage_front_backward(model, &call, dout);
	else
		stage_backward(model, &call, dout, din);
	post_receives(run, DOUT);
	if (end_pass(run, k, start, first ? 0 : model_flops(model) * 2 / 3) < 0)
		return -1;
	if (!first && run->has_din)
		send_message(run, DIN, k);
	return 0;
}

/*
 * Stage 0 keeps the window of stage 1 full of embeddings. Their gradients are due one window after
 * the head: stage 1 has sent them before it could start the micro-batch that the head has finished.
 */
static int run_first(struct run *run)
{
	size_t window = run->stages->window;

	for (size_t k = 0; k < run->count + 2 * window; k++) {
		if (k < run->count && forward_pass(run, k) < 0)
			return -1;
		if (k >= window && k < run->count + window && head_pass(run, k - window) < 0)
			return -1;
		if (k >= 2 * window && run->takes_dout && backward_pass(run, k - 2 * window) < 0)
			return -1;
	}
	return 0;
}

/* Fills the window, then alternates between backward and forward passes. */
static int run_later(struct run *run)
{
	size_t window = run->stages->window;

	for (size_t k = 0; k < run->count + window; k++) {
		if (k >= window && run->takes_dout && backward_pass(run, k - window) < 0)
			return -1;
		if (k < run->count && forward_pass(run, k) < 0)
			return -1;
	}
	return 0;
}

static size_t divide_batch(struct stages *stages, const struct batch *batch)
{
	struct model *model = stages->model;
	struct batch micro = { 0 };
	size_t count = 0;

	while (model_micro_batch(model, batch, &micro)) {
		assert(count < stages->micro_batches);
		stages->micro[count] = micro;
		stages->micro[count++].length =
			stages->ring->index == 0 ? model_batch_length(model, &micro) : 0;
	}
	return count;
}

int stages_run(struct stages *stages, const struct stages_call *call, struct backend_step *out,
	       struct error *err)
{
	struct run run = { .stages = stages,
			   .call = call,
			   .out = out,
			   .err = err,
			   .count = divide_batch(stages, call->batch),
			   .takes_dout = call->grad && stage_receives_gradient(stages->model),
			   .has_din = call->grad && stage_sends_gradient(stages->model) };
	struct activity_pause pause;
	int status;

	for (enum flow flow = 0; flow < FLOWS; flow++)
		run.lanes[flow] = coll_lane_new(stages->window);
	post_receives(&run, IN);
	if (run.takes_dout)
		post_receives(&run, DOUT);
	status = stages->ring->index == 0 ? run_first(&run) : run_later(&run);
	pause = activity_pause(stages->activity);
	status = coll_lanes_end(stages->net, run.lanes, FLOWS, status, err);
	out->waited_s += activity_resume(&pause);
	return status;
}

int stages_evaluate(struct stages *stages, const float *weight, struct backend_test *test,
		    struct error *err)
{
	struct stages_call call = { .weight = weight };
	struct backend_step result = { 0 };

	for (size_t done = 0; done < test->count; done += call.batch->count) {
		call.batch = loader_test(stages->loader, test->first + done, test->count - done);
		if (stages_run(stages, &call, &result, err) < 0)
			return -1;
	}
	test->score = result.score;
	return 0;
}

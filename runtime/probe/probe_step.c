/*
 * A measurement step of a survey, on all ranks. Rank 0 sends BEGIN with the flows, and END when
 * every receiver has reported that its rates are ready. Each rate is that of the window before END,
 * so all flows compete in every window. The reports of the results are the barrier between steps.
 */
#include "runtime/probe/probe_step.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "runtime/device/rng.h"
#include "runtime/probe/probe_pace.h"
#include "runtime/probe/probe_threads.h"
#include "runtime/transport/transport.h"

enum word { WORD_BEGIN = 1, WORD_END, WORD_DISMISS };
enum { WORD_BYTES = 20, FLOW_BYTES = 8, RESULT_BYTES = 40, TOTAL_BYTES = 8 };

static const uint64_t TAG_WORD = UINT64_C(8) << 52, TAG_FLOWS = UINT64_C(9) << 52,
		      TAG_REPORT = UINT64_C(10) << 52;

void probe_team_begin(struct probe_team *team)
{
	struct rng rng = rng_make((uint64_t)net_rank(team->net), RNG_DATA, 0, 0);
	uint64_t *noise = xmalloc(PROBE_CHUNK_MOST);

	for (size_t i = 0; i < PROBE_CHUNK_MOST / sizeof(*noise); i++)
		noise[i] = rng_u64(&rng, i);
	team->noise = noise;
	team->paths = xcalloc((size_t)net_world(team->net), sizeof(*team->paths));
	for (int i = 0; i < net_world(team->net); i++)
		team->paths[i].rtt_min_s = INFINITY;
}

void probe_team_release(struct probe_team *team)
{
	free(team->noise);
	free(team->paths);
}

/* Sends the same command to all ranks. */
static int probe_step_broadcast(const struct probe_team *team, uint64_t tag, const struct buf *text,
				struct error *err)
{
	int world = net_world(team->net);
	SCOPED_FREE struct net_request *requests = xcalloc((size_t)world, sizeof(*requests));

	for (int i = 1; i < world; i++)
		net_post_send(team->net, i, tag, text->data, text->length, &requests[i - 1]);
	return net_wait_all(team->net, requests, (size_t)world - 1, err);
}

static int send_command(const struct probe_team *team, enum word word,
			const struct survey_step *step, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	SCOPED_BUF struct buf flows = { 0 };

	wire_put_u32(&text, word);
	wire_put_u32(&text, step ? step->kind : 0);
	wire_put_u32(&text, step ? (uint32_t)step->count : 0);
	wire_put_f64(&text, step ? step->seconds : 0);
	if (probe_step_broadcast(team, TAG_WORD, &text, err) < 0)
		return -1;
	for (size_t i = 0; step && i < step->count; i++) {
		wire_put_u32(&flows, (uint32_t)step->flows[i].from);
		wire_put_u32(&flows, (uint32_t)step->flows[i].to);
	}
	return word == WORD_BEGIN ? probe_step_broadcast(team, TAG_FLOWS, &flows, err) : 0;
}

static int probe_step_receive(const struct probe_team *team, int peer, uint64_t tag, void *bytes,
			      size_t length, struct error *err)
{
	struct net_request request;

	net_post_recv(team->net, peer, tag, bytes, length, &request);
	return net_wait(team->net, &request, err);
}

static int receive_command(const struct probe_team *team, enum word *word, struct survey_step *step,
			   struct error *err)
{
	unsigned char bytes[WORD_BYTES];
	struct wire wire;

	if (probe_step_receive(team, 0, TAG_WORD, bytes, sizeof(bytes), err) < 0)
		return -1;
	wire = wire_reader(bytes, sizeof(bytes));
	*word = (enum word)wire_get_u32(&wire);
	step->kind = (enum survey_kind)wire_get_u32(&wire);
	step->count = wire_get_u32(&wire);
	step->seconds = wire_get_f64(&wire);
	return 0;
}

static int expect(const struct probe_team *team, enum word word, struct error *err)
{
	struct survey_step ignored;
	enum word is;

	if (receive_command(team, &is, &ignored, err) < 0)
		return -1;
	return is == word ? 0
			  : error_set(err,
				      "rank 0 sent probe command %d, expected %d (protocol error)",
				      is, word);
}

/* Receives the flows of a step that rank 0 has begun, step->count of them. Caller frees them. */
static int receive_flows(const struct probe_team *team, struct survey_step *step, struct error *err)
{
	uint32_t world = (uint32_t)net_world(team->net);
	SCOPED_FREE unsigned char *bytes = NULL;
	struct wire wire;

	if (step->count == 0 || step->count > (size_t)world * world)
		return error_set(
			err, "rank 0 sent an invalid number of probe flows: %zu (protocol error)",
			step->count);
	bytes = xcalloc(step->count, FLOW_BYTES);
	step->flows = xcalloc(step->count, sizeof(*step->flows));
	if (probe_step_receive(team, 0, TAG_FLOWS, bytes, step->count * FLOW_BYTES, err) < 0)
		return -1;
	wire = wire_reader(bytes, step->count * FLOW_BYTES);
	for (size_t i = 0; i < step->count; i++) {
		step->flows[i].from = (int)(wire_get_u32(&wire) % world);
		step->flows[i].to = (int)(wire_get_u32(&wire) % world);
		if (step->flows[i].from == step->flows[i].to)
			return error_set(
				err,
				"rank 0 requested a probe from a rank to itself (protocol error)");
	}
	return 0;
}

/* Number of flows of the step that `rank` measures. */
static size_t judged_by(const struct survey_step *step, int rank)
{
	size_t count = 0;

	for (size_t i = 0; i < step->count; i++)
		count += probe_threads_measuring_rank(step, i) == rank;
	return count;
}

static int probe_step_report(const struct probe_team *team, const struct buf *text,
			     struct error *err)
{
	struct net_request request;

	net_post_send(team->net, 0, TAG_REPORT, text->data, text->length, &request);
	return net_wait(team->net, &request, err);
}

/* Reports the bytes received by this rank, and the results that it measured. */
static int report_results(const struct probe_team *team, const struct survey_step *step,
			  const struct survey_result *results, double bytes, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };

	wire_put_f64(&text, bytes);
	for (size_t i = 0; i < step->count; i++) {
		if (probe_threads_measuring_rank(step, i) != net_rank(team->net))
			continue;
		wire_put_f64(&text, results[i].rtt_s);
		wire_put_f64(&text, results[i].rtt_min_s);
		wire_put_f64(&text, results[i].bytes_per_s);
		wire_put_f64(&text, results[i].spread);
		wire_put_u32(&text, (uint32_t)results[i].streams);
		wire_put_u32(&text, results[i].relayed);
	}
	return probe_step_report(team, &text, err);
}

static int gather_results(struct probe_team *team, const struct survey_step *step, int rank,
			  struct survey_result *results, struct error *err)
{
	size_t length = TOTAL_BYTES + judged_by(step, rank) * RESULT_BYTES;
	SCOPED_FREE unsigned char *bytes = xmalloc(length);
	struct wire wire;

	if (probe_step_receive(team, rank, TAG_REPORT, bytes, length, err) < 0)
		return -1;
	wire = wire_reader(bytes, length);
	team->bytes += wire_get_f64(&wire);
	for (size_t i = 0; i < step->count; i++) {
		if (probe_threads_measuring_rank(step, i) != rank)
			continue;
		results[i].rtt_s = wire_get_f64(&wire);
		results[i].rtt_min_s = wire_get_f64(&wire);
		results[i].bytes_per_s = wire_get_f64(&wire);
		results[i].spread = wire_get_f64(&wire);
		results[i].streams = (int)wire_get_u32(&wire);
		results[i].relayed = wire_get_u32(&wire) != 0;
	}
	return 0;
}

/* Blocks until the rates of all flows are ready. Only receivers report that. */
static int await_rates(const struct probe_team *team, const struct survey_step *step,
		       struct probe_threads *threads, struct error *err)
{
	int rank = net_rank(team->net);
	struct buf ready = { 0 };

	if (probe_threads_wait_ready(threads, err) < 0)
		return -1;
	if (rank > 0 && judged_by(step, rank) > 0 && probe_step_report(team, &ready, err) < 0)
		return -1;
	if (rank > 0)
		return expect(team, WORD_END, err);
	for (int i = 1; i < net_world(team->net); i++)
		if (judged_by(step, i) > 0 &&
		    probe_step_receive(team, i, TAG_REPORT, NULL, 0, err) < 0)
			return -1;
	return send_command(team, WORD_END, NULL, err);
}

/* Runs this rank's part of a step. Outputs as of probe_threads_end. */
static int run_step(struct probe_team *team, const struct survey_step *step,
		    struct survey_result *results, double *bytes, struct error *err)
{
	struct probe_site site = { .net = team->net, .noise = team->noise, .paths = team->paths };
	struct probe_threads *threads = probe_threads_begin(&site, step, ++team->steps);
	int status = step->kind == SURVEY_FLOWS ? await_rates(team, step, threads, err) : 0;

	if (status < 0)
		net_revoke(team->net, err->text);
	return probe_threads_end(threads, results, bytes, status ? IGNORE_ERROR : err) < 0 ? -1
											   : status;
}

int probe_team_lead(struct probe_team *team, const struct survey_step *step,
		    struct survey_result *results, struct error *err)
{
	int status = send_command(team, WORD_BEGIN, step, err);

	if (status == 0)
		status = run_step(team, step, results, &team->bytes, err);
	for (int i = 1; i < net_world(team->net) && status == 0; i++)
		status = gather_results(team, step, i, results, err);
	if (status < 0)
		net_revoke(team->net, err->text);
	return status;
}

int probe_team_dismiss(struct probe_team *team, struct error *err)
{
	return send_command(team, WORD_DISMISS, NULL, err);
}

static int take_part(struct probe_team *team, struct survey_step *step, struct error *err)
{
	SCOPED_FREE struct survey_result *results = NULL;
	double bytes = 0;

	if (receive_flows(team, step, err) < 0)
		return -1;
	results = xcalloc(step->count, sizeof(*results));
	if (run_step(team, step, results, &bytes, err) < 0)
		return -1;
	return report_results(team, step, results, bytes, err);
}

int probe_team_follow(struct probe_team *team, struct error *err)
{
	for (;;) {
		struct survey_step step = { 0 };
		enum word word;
		int status;

		if (receive_command(team, &word, &step, err) < 0)
			return -1;
		if (word == WORD_DISMISS)
			return 0;
		if (word != WORD_BEGIN)
			return error_set(err,
					 "rank 0 sent probe command %d before the step began "
					 "(protocol error)",
					 word);
		status = take_part(team, &step, err);
		free(step.flows);
		if (status < 0)
			return -1;
	}
}

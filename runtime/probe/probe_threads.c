/* Runs this rank's endpoints of the flows and pings in a measurement step. */
#include "runtime/probe/probe_threads.h"

#include <math.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/probe/probe_tally.h"
#include "runtime/transport/transport.h"

/* Arrivals of all streams of a flow. */
struct meter {
	struct probe_tally tally;
	bool ready, closed;
};

struct member {
	struct probe_flow flow; /* first member, for casts */
	struct probe_threads *threads;
	int (*work)(struct probe_flow *flow, struct error *err);
	struct meter *meter; /* NULL unless it receives a flow; owned by the member of stream 0 */
	pthread_t thread;
	bool started;
};

struct probe_threads {
	const struct probe_site *site;
	const struct survey_step *step;
	struct member *members; /* [count] */
	size_t count;

	pthread_mutex_t lock; /* guards the rest, and the meters */
	pthread_cond_t changed;
	size_t unready; /* flows received here whose rates are not ready */
	bool ending, failed;
	struct error why;
};

/* The window closes with the first arrival after the end, so that it includes a final stall. */
static bool probe_threads_arrived(struct probe_flow *flow, double now, size_t bytes)
{
	struct member *member = (struct member *)flow;
	struct probe_threads *threads = member->threads;
	struct meter *meter = member->meter;
	bool ending;

	pthread_mutex_lock(&threads->lock);
	meter->tally.rtt_s = flow->rtt_min_s;
	if (!meter->closed && probe_tally_add(&meter->tally, now, bytes) && !meter->ready) {
		meter->ready = true;
		threads->unready--;
		pthread_cond_broadcast(&threads->changed);
	}
	meter->closed = ending = threads->ending;
	pthread_mutex_unlock(&threads->lock);
	return !ending;
}

static void probe_threads_fail(struct probe_threads *threads, const struct error *why)
{
	pthread_mutex_lock(&threads->lock);
	if (!threads->failed)
		threads->why = *why;
	threads->failed = true;
	pthread_cond_broadcast(&threads->changed);
	pthread_mutex_unlock(&threads->lock);
}

static void *live(void *arg)
{
	struct member *member = arg;
	struct error err;

	if (member->work(&member->flow, &err) < 0)
		probe_threads_fail(member->threads, &err);
	return NULL;
}

int probe_threads_measuring_rank(const struct survey_step *step, size_t flow)
{
	return step->kind == SURVEY_PING ? step->flows[flow].from : step->flows[flow].to;
}

/* Adds a member for each stream of a flow that this rank takes part in. */
static void add_members(struct probe_threads *threads, size_t number, uint32_t step)
{
	const struct survey_flow *flow = &threads->step->flows[number];
	int rank = net_rank(threads->site->net), streams;
	bool pings = threads->step->kind == SURVEY_PING, sends = flow->from == rank;
	struct member member = { .flow = { .site = threads->site,
					   .peer = sends ? flow->to : flow->from,
					   .step = step,
					   .number = (uint32_t)number,
					   .seconds = threads->step->seconds,
					   .arrived = probe_threads_arrived,
					   .rtt_s = NAN,
					   .rtt_min_s = NAN },
				 .threads = threads };

	if (flow->from != rank && flow->to != rank)
		return;
	streams = pings ? 1 : net_streams(threads->site->net, member.flow.peer);
	if (sends)
		member.work = pings ? probe_ping : probe_flow_send;
	else
		member.work = pings ? probe_pong : probe_flow_receive;
	if (!pings && !sends) {
		member.meter = xcalloc(1, sizeof(*member.meter));
		member.meter->tally.seconds = threads->step->seconds;
		member.meter->tally.streams = streams;
		member.meter->tally.cold = threads->site->paths[member.flow.peer].bytes_per_s == 0;
		threads->unready++;
	}
	for (; member.flow.stream < streams; member.flow.stream++)
		ARRAY_APPEND(threads->members, threads->count, member);
}

struct probe_threads *probe_threads_begin(const struct probe_site *site,
					  const struct survey_step *step, uint32_t number)
{
	struct probe_threads *threads = xcalloc(1, sizeof(*threads));
	struct error err;

	threads->site = site;
	threads->step = step;
	pthread_mutex_init(&threads->lock, NULL);
	clock_cond_init(&threads->changed);
	for (size_t i = 0; i < step->count; i++)
		add_members(threads, i, number);
	for (size_t i = 0; i < threads->count; i++) {
		struct member *member = &threads->members[i];

		member->started = pthread_create(&member->thread, NULL, live, member) == 0;
		if (member->started)
			continue;
		error_set(&err, "cannot start the network probe threads");
		probe_threads_fail(threads, &err);
		net_revoke(site->net, err.text);
		break;
	}
	return threads;
}

int probe_threads_wait_ready(struct probe_threads *threads, struct error *err)
{
	int status = 0;

	pthread_mutex_lock(&threads->lock);
	while (!threads->failed && threads->unready > 0)
		pthread_cond_wait(&threads->changed, &threads->lock);
	if (threads->failed) {
		*err = threads->why;
		status = -1;
	}
	pthread_mutex_unlock(&threads->lock);
	return status;
}

/* Stores the result of a flow, from the member of its first stream. */
static void store_result(const struct member *member, struct survey_result *results)
{
	const struct probe_flow *flow = &member->flow;
	struct probe_path *path = &flow->site->paths[flow->peer];
	struct survey_result result = { flow->rtt_s,
					flow->rtt_min_s,
					NAN,
					NAN,
					net_streams(flow->site->net, flow->peer),
					net_is_relayed(flow->site->net, flow->peer) };

	path->rtt_min_s = fmin(path->rtt_min_s, flow->rtt_min_s);
	if (member->meter) {
		result.bytes_per_s = path->bytes_per_s = probe_tally_rate(&member->meter->tally);
		result.spread = probe_tally_spread(&member->meter->tally);
	}
	if (probe_threads_measuring_rank(member->threads->step, flow->number) ==
	    net_rank(flow->site->net))
		results[flow->number] = result;
}

int probe_threads_end(struct probe_threads *threads, struct survey_result *results, double *bytes,
		      struct error *err)
{
	int status;

	pthread_mutex_lock(&threads->lock);
	threads->ending = true;
	pthread_mutex_unlock(&threads->lock);
	for (size_t i = 0; i < threads->count; i++)
		if (threads->members[i].started)
			pthread_join(threads->members[i].thread, NULL);
	status = threads->failed ? -1 : 0;
	if (status < 0)
		*err = threads->why;
	for (size_t i = 0; i < threads->count; i++) {
		struct member *member = &threads->members[i];

		*bytes += member->flow.bytes;
		if (member->flow.stream > 0)
			continue;
		if (status == 0)
			store_result(member, results);
		free(member->meter);
	}
	pthread_mutex_destroy(&threads->lock);
	pthread_cond_destroy(&threads->changed);
	free(threads->members);
	free(threads);
	return status;
}

/* This rank's ends of the flows and pings of a measurement step, each on its own thread. */
#include "runtime/probe/probe_threads.h"

#include <math.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/probe/probe_flow.h"
#include "runtime/probe/probe_tally.h"
#include "runtime/transport/transport.h"

/* Arrivals of all streams of a flow. */
struct meter {
	struct probe_tally tally;
	bool ready, closed;
};

struct member {
	struct probe_flow flow; /* first member, for casts */
	struct probe_threads *crew;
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
	struct probe_threads *crew = member->crew;
	struct meter *meter = member->meter;
	bool ending;

	pthread_mutex_lock(&crew->lock);
	meter->tally.rtt_s = flow->rtt_min_s;
	if (!meter->closed && probe_tally_add(&meter->tally, now, bytes) && !meter->ready) {
		meter->ready = true;
		crew->unready--;
		pthread_cond_broadcast(&crew->changed);
	}
	meter->closed = ending = crew->ending;
	pthread_mutex_unlock(&crew->lock);
	return !ending;
}

static void probe_threads_fail(struct probe_threads *crew, const struct error *why)
{
	pthread_mutex_lock(&crew->lock);
	if (!crew->failed)
		crew->why = *why;
	crew->failed = true;
	pthread_cond_broadcast(&crew->changed);
	pthread_mutex_unlock(&crew->lock);
}

static void *live(void *arg)
{
	struct member *member = arg;
	struct error err;

	if (member->work(&member->flow, &err) < 0)
		probe_threads_fail(member->crew, &err);
	return NULL;
}

int probe_threads_judge(const struct survey_step *step, size_t flow)
{
	return step->kind == SURVEY_PING ? step->flows[flow].from : step->flows[flow].to;
}

/* Adds a member for each stream of a flow that this rank takes part in. */
static void add_members(struct probe_threads *crew, size_t number, uint32_t step)
{
	const struct survey_flow *flow = &crew->step->flows[number];
	int rank = net_rank(crew->site->net), streams;
	bool pings = crew->step->kind == SURVEY_PING, sends = flow->from == rank;
	struct member member = { .flow = { .site = crew->site,
					   .peer = sends ? flow->to : flow->from,
					   .step = step,
					   .number = (uint32_t)number,
					   .seconds = crew->step->seconds,
					   .arrived = probe_threads_arrived,
					   .rtt_s = NAN,
					   .rtt_min_s = NAN },
				 .crew = crew };

	if (flow->from != rank && flow->to != rank)
		return;
	streams = pings ? 1 : net_streams(crew->site->net, member.flow.peer);
	if (sends)
		member.work = pings ? probe_ping : probe_flow_send;
	else
		member.work = pings ? probe_pong : probe_flow_receive;
	if (!pings && !sends) {
		member.meter = xcalloc(1, sizeof(*member.meter));
		member.meter->tally.seconds = crew->step->seconds;
		member.meter->tally.streams = streams;
		member.meter->tally.cold = crew->site->paths[member.flow.peer].bytes_per_s == 0;
		crew->unready++;
	}
	for (; member.flow.stream < streams; member.flow.stream++) {
		crew->members = xgrow(crew->members, crew->count, sizeof(member));
		crew->members[crew->count++] = member;
	}
}

struct probe_threads *probe_threads_begin(const struct probe_site *site,
					  const struct survey_step *step, uint32_t number)
{
	struct probe_threads *crew = xcalloc(1, sizeof(*crew));
	struct error err;

	crew->site = site;
	crew->step = step;
	pthread_mutex_init(&crew->lock, NULL);
	clock_cond_init(&crew->changed);
	for (size_t i = 0; i < step->count; i++)
		add_members(crew, i, number);
	for (size_t i = 0; i < crew->count; i++) {
		struct member *member = &crew->members[i];

		member->started = pthread_create(&member->thread, NULL, live, member) == 0;
		if (member->started)
			continue;
		error_set(&err, "cannot start the network probe threads");
		probe_threads_fail(crew, &err);
		net_abort(site->net, err.text);
		break;
	}
	return crew;
}

int probe_threads_wait_ready(struct probe_threads *crew, struct error *err)
{
	int status = 0;

	pthread_mutex_lock(&crew->lock);
	while (!crew->failed && crew->unready > 0)
		pthread_cond_wait(&crew->changed, &crew->lock);
	if (crew->failed) {
		*err = crew->why;
		status = -1;
	}
	pthread_mutex_unlock(&crew->lock);
	return status;
}

/* Stores the result of a flow, from the member of its first stream. */
static void store_result(const struct member *member, struct survey_result *results)
{
	const struct probe_flow *flow = &member->flow;
	struct probe_path *path = &flow->site->paths[flow->peer];
	struct survey_result result = { flow->rtt_s, flow->rtt_min_s, NAN, NAN,
					net_streams(flow->site->net, flow->peer) };

	path->rtt_min_s = fmin(path->rtt_min_s, flow->rtt_min_s);
	if (member->meter) {
		result.bytes_per_s = path->bytes_per_s = probe_tally_rate(&member->meter->tally);
		result.spread = probe_tally_spread(&member->meter->tally);
	}
	if (probe_threads_judge(member->crew->step, flow->number) == net_rank(flow->site->net))
		results[flow->number] = result;
}

int probe_threads_end(struct probe_threads *crew, struct survey_result *results, double *bytes,
		      struct error *err)
{
	int status;

	pthread_mutex_lock(&crew->lock);
	crew->ending = true;
	pthread_mutex_unlock(&crew->lock);
	for (size_t i = 0; i < crew->count; i++)
		if (crew->members[i].started)
			pthread_join(crew->members[i].thread, NULL);
	status = crew->failed ? -1 : 0;
	if (status < 0)
		*err = crew->why;
	for (size_t i = 0; i < crew->count; i++) {
		struct member *member = &crew->members[i];

		*bytes += member->flow.bytes;
		if (member->flow.stream > 0)
			continue;
		if (status == 0)
			store_result(member, results);
		free(member->meter);
	}
	pthread_mutex_destroy(&crew->lock);
	pthread_cond_destroy(&crew->changed);
	free(crew->members);
	free(crew);
	return status;
}

/* Runs the rounds that lib/links/timings.c chooses. After each round, the hosts exchange their
 * timings, so that all choose the same next round. */
#include "runtime/coll/coll_links.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/links/links.h"
#include "lib/links/timings.h"
#include "lib/system/clock.h"
#include "runtime/coll/coll.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/transport/transport.h"

enum { NUMBER = sizeof(double) };

/* Messages between this host and another in one exchange: a timestamp, then the contents. */
enum { STAMP_IN, BYTES_IN, STAMP_OUT, BYTES_OUT, MESSAGES };
struct peer {
	struct net_request requests[MESSAGES];
	unsigned char stamp[NUMBER];
	unsigned char *received; /* [in] */
	size_t in, out;
	double start; /* time of the peer's sends, by its clock */
	double delay; /* lowest delay of its timestamps, as in struct timings */
};

struct measurement {
	struct net *net;
	uint64_t tag;
	int *ranks, *hosts; /* [count] the first member on each host, and that host */
	size_t count, self;
	struct peer *peers; /* [count] */
	double delay_sum;   /* delays of the timestamps that all peers sent in each exchange */
	size_t exchanges;
	struct timings timings;
};

/* Returns the index of the host i places after this one. */
static size_t after(const struct measurement *m, size_t i)
{
	return (m->self + i) % m->count;
}

static void post_receives(struct measurement *m)
{
	for (size_t i = 1; i < m->count; i++) {
		struct peer *peer = &m->peers[after(m, i)];
		int rank = m->ranks[after(m, i)];

		free(peer->received);
		peer->received = xmalloc(peer->in);
		net_post_recv(m->net, rank, m->tag, peer->stamp, NUMBER, &peer->requests[STAMP_IN]);
		net_post_recv(m->net, rank, m->tag, peer->received, peer->in,
			      &peer->requests[BYTES_IN]);
	}
}

/* Sends each peer the time, and then the first peer->out of `bytes`. */
static int exchange(struct measurement *m, const void *bytes, struct error *err)
{
	SCOPED_BUF struct buf stamp = { 0 };
	struct error later;
	int status = 0;

	post_receives(m);
	m->peers[m->self].start = clock_now();
	wire_put_f64(&stamp, m->peers[m->self].start);
	for (size_t i = 1; i < m->count; i++)
		net_post_send(m->net, m->ranks[after(m, i)], m->tag, stamp.data, NUMBER,
			      &m->peers[after(m, i)].requests[STAMP_OUT]);
	for (size_t i = 1; i < m->count; i++)
		net_post_send(m->net, m->ranks[after(m, i)], m->tag, bytes,
			      m->peers[after(m, i)].out,
			      &m->peers[after(m, i)].requests[BYTES_OUT]);
	for (size_t i = 1; i < m->count; i++) {
		struct peer *peer = &m->peers[after(m, i)];
		struct wire wire = wire_reader(peer->stamp, NUMBER);
		double delay;

		if (coll_wait(m->net, peer->requests, MESSAGES, status ? &later : err) < 0)
			status = -1;
		peer->start = wire_get_f64(&wire);
		delay = net_arrival(&peer->requests[STAMP_IN]) - peer->start;
		peer->delay = fmin(peer->delay, delay);
		m->delay_sum += delay;
	}
	m->exchanges++;
	return status;
}

/* The jitter of the timestamps that this host has received. */
static double jitter(const struct measurement *m)
{
	double excess = m->delay_sum / (double)m->exchanges;

	for (size_t i = 1; i < m->count; i++)
		excess -= m->peers[after(m, i)].delay;
	return excess / (double)(m->count - 1);
}

/* Exchanges the delay and the arrival time of each flow, which only its receiver knows. */
static int share_timings(struct measurement *m, struct timings_round *round, struct error *err)
{
	size_t n = m->count;
	SCOPED_BUF struct buf report = { 0 };

	for (size_t from = 0; from < n; from++) {
		struct peer *peer = &m->peers[from];

		round->start[from] = peer->start;
		wire_put_f64(&report, peer->delay);
		wire_put_f64(&report, net_arrival(&peer->requests[BYTES_IN]));
		peer->in = peer->out = (2 * n + 1) * NUMBER;
	}
	wire_put_f64(&report, jitter(m));
	if (exchange(m, report.data, err) < 0)
		return -1;
	m->timings.jitter_s = 0;
	for (size_t to = 0; to < n; to++) {
		struct wire wire = to == m->self
					   ? wire_reader(report.data, report.length)
					   : wire_reader(m->peers[to].received, report.length);

		for (size_t from = 0; from < n; from++) {
			m->timings.delay[from * n + to] = wire_get_f64(&wire);
			round->arrival[from * n + to] = wire_get_f64(&wire);
		}
		m->timings.jitter_s += wire_get_f64(&wire) / (double)n;
	}
	return 0;
}

static int run_round(struct measurement *m, struct timings_round *round, struct error *err)
{
	size_t n = m->count, most = 0;
	SCOPED_FREE unsigned char *zeros = NULL;

	for (size_t i = 0; i < n; i++) {
		m->peers[i].in = round->bytes[i * n + m->self];
		m->peers[i].out = round->bytes[m->self * n + i];
		most = m->peers[i].out > most ? m->peers[i].out : most;
	}
	zeros = xcalloc(1, most);
	return exchange(m, zeros, err) < 0 ? -1 : share_timings(m, round, err);
}

static int measure(struct measurement *m, double budget_s, struct links *links, struct error *err)
{
	struct timings_round *round;
	int status;

	m->peers = xcalloc(m->count, sizeof(*m->peers));
	for (size_t i = 0; i < m->count; i++)
		m->peers[i].delay = INFINITY;
	timings_init(&m->timings, m->count);
	status = exchange(m, NULL, err); /* aligns the hosts, and finds the links idle */
	while (status == 0 && (round = timings_next(&m->timings, budget_s)))
		status = run_round(m, round, err);
	if (status == 0)
		timings_infer(&m->timings, m->hosts, links);
	timings_release(&m->timings);
	for (size_t i = 0; i < m->count; i++)
		free(m->peers[i].received);
	free(m->peers);
	return status;
}

/* The other members of a host wait for its first, as their traffic would disturb it. */
static int release_host(const struct measurement *m, const struct group *world, const int *host_of,
			struct error *err)
{
	int rank = world->ranks[world->index], first = m->ranks[m->self];
	struct net_request request;

	if (rank != first) {
		net_post_recv(m->net, first, m->tag, NULL, 0, &request);
		return coll_wait(m->net, &request, 1, err);
	}
	for (int i = world->index + 1; i < world->count; i++) {
		if (host_of[world->ranks[i]] != host_of[rank])
			continue;
		net_post_send(m->net, world->ranks[i], m->tag, NULL, 0, &request);
		if (coll_wait(m->net, &request, 1, err) < 0)
			return -1;
	}
	return 0;
}

int coll_links(struct net *net, const struct group *world, const int *host_of, double budget_s,
	       struct links *links, struct error *err)
{
	struct coll_call call = { .group = world, .kind = COLL_MEASURE };
	struct measurement m = { .net = net,
				 .tag = coll_tag(&call),
				 .ranks = xcalloc((size_t)world->count, sizeof(int)),
				 .hosts = xcalloc((size_t)world->count, sizeof(int)) };
	int status = 0;

	for (int i = 0; i < world->count; i++) {
		size_t k = 0;

		while (k < m.count && m.hosts[k] != host_of[world->ranks[i]])
			k++;
		if (k == m.count) {
			m.ranks[k] = world->ranks[i];
			m.hosts[m.count++] = host_of[world->ranks[i]];
		}
		if (i == world->index)
			m.self = k;
	}
	if (m.count > 1 && m.ranks[m.self] == world->ranks[world->index])
		status = measure(&m, budget_s, links, err);
	if (m.count > 1 && status == 0)
		status = release_host(&m, world, host_of, err);
	free(m.ranks);
	free(m.hosts);
	return status;
}

/* TCP connections that are reset while both ranks live resume where they stopped. */
/* tags: threads */
#include "tests/support/unit.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <stdatomic.h>
#include <sys/socket.h>

#include "lib/system/clock.h"
#include "lib/system/sock.h"
#include "runtime/device/rng.h"
#include "tests/support/cluster.h"

enum { STREAMS = 2, WINDOW = 6, LONGEST = 1 << 20, FDS = 256, HELD = 64 << 10 };

/* Breaks connections while ranks talk. */
struct cutter {
	const struct cluster *cluster;
	struct rng rng;
	uint64_t drawn;
	int netlink;
	int cuts;
	atomic_int left; /* ranks that still talk */
	atomic_size_t moved;
};

static uint64_t draw(struct cutter *cutter, uint64_t bound)
{
	return rng_below(&cutter->rng, cutter->drawn++, bound);
}

static bool is_of_cluster(const struct cutter *cutter, const struct sockaddr_in *a,
			  const struct sockaddr_in *b)
{
	for (int r = 0; r < cutter->cluster->world; r++)
		if (ntohs(a->sin_port) == cutter->cluster->peers[r].port ||
		    ntohs(b->sin_port) == cutter->cluster->peers[r].port)
			return true;
	return false;
}

/* As `ss -K`, at once and without a trace in either queue of received bytes; needs privileges. */
static void destroy(const struct cutter *cutter, const struct sockaddr_in *from,
		    const struct sockaddr_in *to)
{
	struct {
		struct nlmsghdr header;
		struct inet_diag_req_v2 wanted;
	} request = {
		.header = { .nlmsg_len = sizeof(request),
			    .nlmsg_type = SOCK_DESTROY,
			    .nlmsg_flags = NLM_F_REQUEST },
		.wanted = { .sdiag_family = AF_INET,
			    .sdiag_protocol = IPPROTO_TCP,
			    .idiag_states = ~0U,
			    .id = { .idiag_sport = from->sin_port,
				    .idiag_dport = to->sin_port,
				    .idiag_src = { from->sin_addr.s_addr },
				    .idiag_dst = { to->sin_addr.s_addr },
				    .idiag_cookie = { INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE } } },
	};

	(void)!send(cutter->netlink, &request, sizeof(request), 0);
}

/* Breaks one of the connections, if there is any: as a router would that has forgotten it, or by an
 * end of it that only one side meant. */
static void cut(struct cutter *cutter)
{
	int first = (int)draw(cutter, FDS);

	for (int i = 0; i < FDS; i++) {
		int fd = (first + i) % FDS;
		struct sockaddr_in own = { 0 }, other = { 0 };
		socklen_t length = sizeof(own);

		if (getsockname(fd, (struct sockaddr *)&own, &length) < 0 ||
		    own.sin_family != AF_INET ||
		    getpeername(fd, (struct sockaddr *)&other, &length) < 0 ||
		    !is_of_cluster(cutter, &own, &other))
			continue;
		if (draw(cutter, 4))
			destroy(cutter, &own, &other);
		else
			shutdown(fd, SHUT_RDWR);
		cutter->cuts++;
		return;
	}
}

static void *cutter_thread(void *arg)
{
	struct cutter *cutter = arg;

	while (cutter->left > 0) {
		size_t at = cutter->moved + draw(cutter, 3 << 20);

		while (cutter->left > 0 && cutter->moved < at)
			clock_sleep(20e-6);
		cut(cutter);
	}
	return NULL;
}

/* Both ends derive a message from its number alone. */
static size_t fill(uint64_t *words, int from, int stream, uint32_t number)
{
	struct rng rng = rng_make(4711, RNG_DATA, (uint64_t)(from * STREAMS + stream), number);
	size_t length = rng_below(&rng, 0, rng_below(&rng, 1, 3) ? 200 : LONGEST);
	uint64_t word = rng_u64(&rng, 2);

	for (size_t i = 0; i * sizeof(word) < length; i++)
		words[i] = word + i;
	return length;
}

struct exchange {
	uint64_t *out, *in, *expected;
	struct net_request send, receive;
};

static void check_one(struct net *net, int from, int stream, uint32_t number, struct exchange *x)
{
	struct error err;
	size_t length;

	cluster_must(net_wait(net, &x->receive, &err), &err);
	cluster_must(net_wait(net, &x->send, &err), &err);
	length = fill(x->expected, from, stream, number);
	assert(net_received(&x->receive) == length);
	assert(memcmp(x->in, x->expected, length) == 0);
}

/* Each rank sends to the next one, and has some messages on the way on each stream. */
static void talk(int rank, struct net *net, void *arg)
{
	static const uint32_t messages = 80;
	struct cutter *cutter = arg;
	int world = net_world(net), to = (rank + 1) % world, from = (rank + world - 1) % world;
	struct exchange x[STREAMS][WINDOW] = { 0 };

	for (int i = 0; i < STREAMS * WINDOW; i++) {
		struct exchange *one = &x[i / WINDOW][i % WINDOW];

		one->out = xmalloc(LONGEST);
		one->in = xmalloc(LONGEST);
		one->expected = xmalloc(LONGEST);
	}
	for (uint32_t number = 0; number < messages + WINDOW; number++) {
		for (int stream = 0; stream < STREAMS; stream++) {
			struct exchange *one = &x[stream][number % WINDOW];
			uint64_t tag = NET_TAG_STREAM(UINT64_C(5), stream);
			size_t length;

			if (number >= WINDOW)
				check_one(net, from, stream, number - WINDOW, one);
			if (number >= messages)
				continue;
			length = fill(one->out, rank, stream, number);
			net_post_recv_up_to(net, from, tag, one->in, LONGEST, &one->receive);
			net_post_send(net, to, tag, one->out, length, &one->send);
			cutter->moved += length;
		}
	}
	for (int i = 0; i < STREAMS * WINDOW; i++) {
		free(x[i / WINDOW][i % WINDOW].out);
		free(x[i / WINDOW][i % WINDOW].in);
		free(x[i / WINDOW][i % WINDOW].expected);
	}
	cutter->left--;
}

static void talk_while_cut(const char *spec, int world)
{
	struct cluster c = { .spec = spec, .world = world };
	struct cutter cutter = { .cluster = &c,
				 .rng = rng_make(1, RNG_FAULT, 0, 0),
				 .left = world };
	pthread_t thread;

	cluster_prepare(&c);
	for (int r = 0; r < world; r++)
		c.env[r].silence_s = 60;
	cutter.netlink = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
	assert(pthread_create(&thread, NULL, cutter_thread, &cutter) == 0);
	cluster_start(&c, talk, &cutter);
	pthread_join(thread, NULL);
	close(cutter.netlink);
	cluster_release(&c);
	assert_true(cutter.cuts > 0);
}

static void messages_arrive_whole_and_in_order_however_often_connections_break(void **state)
{
	(void)state;
	talk_while_cut("tcp streams=2", 2);
	talk_while_cut("tcp streams=2 encrypt=no", 2);
	talk_while_cut("tcp streams=2", 3);
}

/* Between the hosts of two ranks that do not reach each other. What a relay holds is lost when it
 * is cut, though both kernels have confirmed it. */
struct relays {
	struct net_relay relay_service;
	_Atomic uint16_t ports[2 * NET_STREAMS_MAX];
	uint16_t to;
	atomic_int cuts; /* still to come */
};

struct relay {
	struct relays *relays;
	int ends[2];
	size_t moved, most;
	unsigned char held[2][HELD];
	size_t length[2];
};

/* Passes on what came from one end, and takes what has come since; false: that was all. */
static bool relay_move(struct relay *relay, int from)
{
	size_t *length = &relay->length[from];
	ssize_t got = 0, put = 0;

	if (*length)
		put = send(relay->ends[!from], relay->held[from], *length,
			   MSG_DONTWAIT | MSG_NOSIGNAL);
	if (put < 0)
		return errno == EAGAIN;
	*length -= (size_t)put;
	memmove(relay->held[from], relay->held[from] + put, *length);
	if (*length < HELD)
		got = recv(relay->ends[from], relay->held[from] + *length, HELD - *length,
			   MSG_DONTWAIT);
	if (got > 0) {
		*length += (size_t)got;
		relay->moved += (size_t)got;
	}
	if (*length || (got < 0 && errno == EAGAIN))
		return true;
	shutdown(relay->ends[!from], SHUT_WR);
	return false;
}

static void *relay_main(void *arg)
{
	struct relay *relay = arg;
	int listener = relay->ends[0];
	bool open[] = { true, true };
	struct error err;

	relay->ends[0] = accept(listener, NULL, NULL);
	close(listener);
	cluster_must(sock_connect(&relay->ends[1], "127.0.0.1", relay->relays->to, clock_now() + 60,
				  &err),
		     &err);
	while (relay->moved < relay->most && (open[0] || open[1])) {
		for (int from = 0; from < 2; from++)
			open[from] = open[from] && relay_move(relay, from);
		clock_sleep(100e-6);
	}
	close(relay->ends[0]);
	close(relay->ends[1]);
	free(relay);
	return NULL;
}

static void relay_ask(void *arg, int peer, int number, unsigned lost_mtu)
{
	struct relays *relays = arg;
	struct relay *relay = xcalloc(1, sizeof(*relay));
	uint16_t port = 0;
	pthread_t thread;
	struct error err;

	assert(lost_mtu == 0);
	relay->relays = relays;
	relay->most = relays->cuts-- > 0 ? 3 << 20 : SIZE_MAX;
	cluster_must(sock_listen(&relay->ends[0], "127.0.0.1", &port, &err), &err);
	fcntl(relay->ends[0], F_SETFL, 0);
	assert(pthread_create(&thread, NULL, relay_main, relay) == 0);
	pthread_detach(thread);
	relays->ports[peer * NET_STREAMS_MAX + number] = port;
}

static void bytes_that_a_relay_has_lost_are_sent_again(void **state)
{
	struct cluster c = { .spec = "tcp streams=2 relay=auto", .world = 2 };
	struct relays relays = { .cuts = 8 };
	struct cutter nobody = { .left = 2 };
	struct net_peer seen[2];
	struct sockaddr_in closed = { .sin_family = AF_INET,
				      .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t length = sizeof(closed);
	int reserved = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	(void)state;
	assert_int_equal(bind(reserved, (struct sockaddr *)&closed, length), 0);
	getsockname(reserved, (struct sockaddr *)&closed, &length);
	cluster_prepare(&c);
	memcpy(seen, c.peers, sizeof(seen));
	relays.to = seen[0].port;
	seen[0].port = ntohs(closed.sin_port);
	relays.relay_service =
		(struct net_relay){ .ask = relay_ask, .arg = &relays, .ports = relays.ports };
	c.env[0].silence_s = c.env[1].silence_s = 60;
	c.env[1].peers = seen;
	c.env[1].relay_service = &relays.relay_service;
	cluster_start(&c, talk, &nobody);
	cluster_release(&c);
	close(reserved);
	assert_true(relays.cuts < 0); /* all of them came */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			messages_arrive_whole_and_in_order_however_often_connections_break),
		cmocka_unit_test(bytes_that_a_relay_has_lost_are_sent_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

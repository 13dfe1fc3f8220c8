/* Properties of the network path of a connected socket, as the kernel has measured them. */
#include "runtime/transport/tcp_path.h"

#include <asm/socket.h>
#include <linux/tcp.h>
#include <math.h>
#include <netinet/in.h>
#include <stdint.h>
#include <sys/socket.h>

#include "lib/system/sock.h"
#include "runtime/transport/transport.h"

enum { RANK_CONNECTIONS = 128 }; /* budget of a rank for all its peers */

static const double long_round_trip_s = 8e-3;
static const double target_bytes_per_s = 250e6;

static struct tcp_info info_of(int fd)
{
	struct tcp_info info = { 0 };
	socklen_t length = sizeof(info);

	getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &length);
	return info;
}

double tcp_path_round_trip(int fd)
{
	uint32_t us = info_of(fd).tcpi_min_rtt;

	return us == UINT32_MAX ? 0 : us * 1e-6;
}

bool tcp_path_is_established(int fd)
{
	const int established = 1; /* linux/tcp.h does not name the states */

	return info_of(fd).tcpi_state == established;
}

unsigned tcp_path_segment(int fd)
{
	return info_of(fd).tcpi_snd_mss;
}

unsigned tcp_path_mtu(int fd)
{
	struct tcp_info info = info_of(fd);

	/* The peer's MTU may limit segments to less than this host has advertised. */
	return info.tcpi_pmtu -
	       (info.tcpi_advmss > info.tcpi_snd_mss ? info.tcpi_advmss - info.tcpi_snd_mss : 0);
}

void tcp_path_watch(int fd, double seconds)
{
	const int probe_s = 2;

	sock_watch(fd, seconds);
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &probe_s, sizeof(probe_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &probe_s, sizeof(probe_s));
}

int tcp_path_streams(double round_trip_s, int world)
{
	double wanted = ceil(round_trip_s * target_bytes_per_s / TCP_PATH_WINDOW);
	int budget = RANK_CONNECTIONS / (world > 1 ? world - 1 : 1);

	return (int)fmax(1, fmin(wanted, fmin(budget, NET_STREAMS_MAX)));
}

/*
 * CUBIC halves its window after a random loss and restarts slowly after each pause between steps;
 * BBR does neither. BBR also paces its packets. For other algorithms any finite limit of the rate
 * turns pacing on, without which a whole window arrives at a shallow queue at once.
 */
bool tcp_path_tune(int fd)
{
	const uint32_t bytes_per_s = UINT32_MAX - 1;

	if (tcp_path_round_trip(fd) < long_round_trip_s ||
	    setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "bbr", 3) == 0)
		return true;
	setsockopt(fd, SOL_SOCKET, SO_MAX_PACING_RATE, &bytes_per_s, sizeof(bytes_per_s));
	return false;
}

/* The kernel overrides TCP_WINDOW_CLAMP when it tunes the buffer, but not a fixed buffer size. */
void tcp_path_limit(int fd, size_t bytes)
{
	int size = (int)fmin((double)bytes, INT32_MAX);

	if (tcp_path_round_trip(fd) < long_round_trip_s)
		setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof(size));
}

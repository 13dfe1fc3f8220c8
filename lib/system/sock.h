/* Stream sockets between numeric addresses. All are non-blocking, closed on exec, and never raise
 * SIGPIPE. */
#ifndef DSTRAIN_LIB_SYSTEM_SOCK_H
#define DSTRAIN_LIB_SYSTEM_SOCK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct iovec;

enum { SOCK_NAME = 64 }; /* "192.168.1.2:4000", "[fe80::1%eth0]:4000" */

/* Remedy for an unreachable port of a worker. */
#define SOCK_CLOSED_ADVICE                                                                        \
	"open a range of ports in the firewall and set `ports:` to it in the hosts file, or set " \
	"`network:` to a network that the hosts share; if NAT changes the port numbers, list "    \
	"them in `public_ports:`"

/* An MTU black hole, with the size of the packets, and its remedy. */
#define SOCK_MTU_PROBLEM \
	"small packets arrive, but packets of %u bytes are dropped (an MTU black hole)"
#define SOCK_MTU_ADVICE                                                                          \
	"lower the MTU of both hosts to the path MTU, for example with `ip link set DEVICE mtu " \
	"1400`"

/* *port 0 means any; it becomes the actual port. */
int sock_listen(int *out, const char *address, uint16_t *port, struct error *err);
/* True for a port, a range such as "40000-40100", or "0". */
bool sock_is_port_range(const char *text);
/* Reads the first range of a valid list of ports, such as "40000-40100,40200". A single port is a
 * range of one, and "0" means any. Returns the rest of the list, or "" after the last range. */
const char *sock_ports(const char *ports, unsigned *low, unsigned *high);
/* Listens on the first free port of such a list, and stores it in *port. */
int sock_listen_among(int *out, const char *address, const char *ports, uint16_t *port,
		      struct error *err);
int sock_accept(int listener); /* a descriptor, or -1 with errno: EAGAIN if none waits */

/* Starts to connect. Once the socket is writable, sock_connected returns the result. */
int sock_dial(int *out, const char *address, uint16_t port, struct error *err);
int sock_connected(int fd, struct error *err);
/* Connects synchronously, blocking until the deadline (clock_now). */
int sock_connect(int *out, const char *address, uint16_t port, double deadline, struct error *err);

/* Returns the number of bytes transferred; 0: none at the moment; -1: the connection is lost, err
 * has the reason. */
long sock_read(int fd, void *bytes, size_t length, struct error *err);
long sock_write(int fd, const struct iovec *parts, int count, struct error *err);
/* Sets the timeout after which the connection fails if the peer's machine does not respond. Its
 * kernel responds even if the peer process hangs. */
void sock_watch(int fd, double seconds);
/* Returns the longest silence on a connection whose link is down for `outage_s`. TCP may back off
 * for as long again before it retransmits. */
double sock_silence(double outage_s);
size_t sock_unsent(int fd); /* bytes that the peer has not acknowledged */
void sock_end(int fd);	    /* ends writing; the peer reads end of file after the data */

bool sock_is_loopback(const char *address);

/* Names both ways to a listener behind NAT, as "10.0.0.2 or 192.0.2.7, port 4000 or 41022". The
 * public address may be NULL or "". Caller frees. */
char *sock_describe(const char *address, uint16_t port, const char *public_address,
		    uint16_t public_port);
/* "ADDRESS:PORT", or "?" where there is none. Returns `out`. */
char *sock_peer_name(char out[SOCK_NAME], int fd);

#endif

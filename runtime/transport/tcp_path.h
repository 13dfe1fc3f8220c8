/* Properties of the network path of a connected socket, as the kernel has measured them. */
#ifndef DSTRAIN_RUNTIME_TCP_PATH_H
#define DSTRAIN_RUNTIME_TCP_PATH_H

#include <stdbool.h>
#include <stddef.h>

enum { TCP_PATH_WINDOW = 5 << 19 }; /* payload of Linux's 4 MiB send buffer */

double tcp_path_round_trip(int fd);   /* minimum in seconds; 0: unknown */
bool tcp_path_is_established(int fd); /* neither side has ended the connection */
unsigned tcp_path_segment(int fd);    /* payload bytes of a full-size packet; 0: unknown */
unsigned tcp_path_mtu(int fd);	      /* size of that packet with its headers */
/* As sock_watch, with frequent probes, so that both sides notice a break at about the same time. */
void tcp_path_watch(int fd, double seconds);
/* Number of connections that fill a path with this round trip, for one of `world` ranks. */
int tcp_path_streams(double round_trip_s, int world);
/* On a long path, selects BBR where the system permits it. Otherwise turns on pacing and returns
 * false. */
bool tcp_path_tune(int fd);
/* On a short path, limits the receive window, and with it the peer's bytes in any queue. */
void tcp_path_limit(int fd, size_t bytes);

#endif

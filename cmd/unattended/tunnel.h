/* Carries the three standard streams of a process over a TLS connection. */
#ifndef DSTRAIN_CMD_UNATTENDED_TUNNEL_H
#define DSTRAIN_CMD_UNATTENDED_TUNNEL_H

#include <stdbool.h>

struct cache_link;
struct error;

enum { TUNNEL_STREAMS = 3 };

struct tunnel {
	struct cache_link *link;
	int *fds[TUNNEL_STREAMS]; /* non-blocking; each is closed and set to -1 when it ends */
	bool has_process;	  /* this end reads stdout and stderr; the other end reads stdin */
	int stop;		  /* ends the tunnel when readable; -1: none */
};

/* With the process, returns once its output has ended and is sent. At the other end, returns when
 * the next block is a message. Fails if the connection is lost or `stop` is readable. */
int tunnel_run(const struct tunnel *tunnel, struct error *err);

#endif

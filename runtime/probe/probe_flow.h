/* Thread functions for the endpoints of bandwidth flows and pings. */
#ifndef DSTRAIN_RUNTIME_PROBE_PROBE_FLOW_H
#define DSTRAIN_RUNTIME_PROBE_PROBE_FLOW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct net;

/* Results of earlier steps for a peer. */
struct probe_path {
	double rtt_min_s;   /* INFINITY: unknown */
	double bytes_per_s; /* rate of the last flow from the peer; 0: unknown */
};

/* State that outlives a step. Borrowed by the threads. */
struct probe_site {
	struct net *net;
	const void *noise;	  /* PROBE_CHUNK_MOST incompressible bytes */
	struct probe_path *paths; /* [world]; written only by probe_threads_end */
};

/* One end of a ping, or of one stream of a flow. */
struct probe_flow {
	const struct probe_site *site;
	int peer, stream;
	uint32_t step, number;
	double seconds; /* duration of the pings */
	/* The receiver calls this for each message, and ends the stream if it returns false. */
	bool (*arrived)(struct probe_flow *flow, double now, size_t bytes);
	double rtt_s, rtt_min_s; /* out: of pings; a receiver sets the minimum before `arrived` */
	double bytes;		 /* out: total bytes received */
};

int probe_flow_send(struct probe_flow *flow, struct error *err);
int probe_flow_receive(struct probe_flow *flow, struct error *err);
int probe_ping(struct probe_flow *flow, struct error *err);
int probe_pong(struct probe_flow *flow, struct error *err);

#endif

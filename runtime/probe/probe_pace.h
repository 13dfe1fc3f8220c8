/* Window of one stream of a flow: enough bytes in flight to fill the path, with a short queue. */
#ifndef DSTRAIN_RUNTIME_PROBE_PROBE_PACE_H
#define DSTRAIN_RUNTIME_PROBE_PROBE_PACE_H

#include <stddef.h>

enum { PROBE_CHUNK_LEAST = 4 << 10, PROBE_CHUNK_MOST = 1 << 20 }; /* message size */
enum { PROBE_SLOTS = 512 };					  /* maximum messages in flight */

/* All fields except `window` are private. */
struct probe_pace {
	double window;	  /* maximum bytes in flight */
	double rtt_least; /* round-trip time of the idle path */
	int streams;
	double epoch_began;
	double targets[2]; /* largest target window of the current and the previous epoch */
};

/* `bytes_per_s` is an earlier rate of all `streams` of the flow together, or 0. */
void probe_pace_begin(struct probe_pace *pace, double now, double rtt_least, double bytes_per_s,
		      int streams);
/* Records a message of `bytes` that arrived `rtt_s` after its request. `delivered` is the number of
 * bytes that arrived in that time, including the message. */
void probe_pace_arrived(struct probe_pace *pace, double now, size_t bytes, double delivered,
			double rtt_s);
size_t probe_pace_chunk(const struct probe_pace *pace); /* bytes of the next message */

#endif

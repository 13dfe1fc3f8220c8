/*
 * Window of one stream of a flow. As in BBR (Cardwell et al., "BBR: Congestion-Based Congestion
 * Control", ACM Queue 14(5), 2016), it is a multiple of the highest recent delivery rate times the
 * round trip of the idle path. It grows faster than TCP's slow start, and it covers the round trip
 * for which a lost packet delays delivery, so that the transport alone determines the rate.
 */
#include "runtime/probe/probe_pace.h"

#include <math.h>

#define EPOCH_S	      0.005
#define QUEUE_S	      0.02 /* seconds of queue at the stream's rate: busy CPUs delay as much */
#define FIRST_BYTES_S 7e5  /* rate that the first window allows on a long path */

enum { QUEUE_BYTES = 8 << 10 };	  /* of all streams together */
enum { FIRST_WINDOW = 16 << 10 }; /* of each stream; exceeds TCP's initial window */

void probe_pace_begin(struct probe_pace *pace, double now, double rtt_least, double bytes_per_s,
		      int streams)
{
	double window =
		fmax(FIRST_WINDOW, fmax(FIRST_BYTES_S, 2 * bytes_per_s) * rtt_least / streams);

	*pace = (struct probe_pace){ .window = window,
				     .rtt_least = rtt_least,
				     .streams = streams,
				     .epoch_began = now,
				     .targets = { window } };
}

void probe_pace_arrived(struct probe_pace *pace, double now, size_t bytes, double delivered,
			double rtt_s)
{
	double gain = rtt_s < 1.5 * pace->rtt_least ? 3 : 2; /* 3 until a queue forms */
	double target = (double)QUEUE_BYTES / pace->streams +
			delivered / rtt_s * (gain * pace->rtt_least + QUEUE_S);

	pace->rtt_least = fmin(pace->rtt_least, rtt_s);
	if (now > pace->epoch_began + fmax(EPOCH_S, pace->rtt_least)) {
		pace->targets[1] = pace->targets[0];
		pace->targets[0] = 0;
		pace->epoch_began = now;
	}
	pace->targets[0] = fmax(pace->targets[0], target);
	/* A token bucket passes its first bytes at once, and a window for that rate would take long
	 * to drain. Growth is therefore limited per message, and slower on a short path. */
	pace->window += (double)bytes * fmin(2, rtt_s / EPOCH_S);
	pace->window = fmin(pace->window, fmax(pace->targets[0], pace->targets[1]));
	pace->window = fmin(pace->window, (double)PROBE_SLOTS * PROBE_CHUNK_MOST);
}

size_t probe_pace_chunk(const struct probe_pace *pace)
{
	double chunks = fmax(8.0 / pace->streams, 4); /* per window, at least */
	size_t chunk = PROBE_CHUNK_LEAST;

	while (chunk < PROBE_CHUNK_MOST && 2 * (double)chunk * chunks <= pace->window)
		chunk *= 2;
	return chunk;
}

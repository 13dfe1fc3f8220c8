/* CPU time of a rank's work in a collective, in seconds. The planner and the ranks use the same
 * constants, so they choose the same algorithm. */
#ifndef DSTRAIN_LIB_PLAN_COST_WORK_H
#define DSTRAIN_LIB_PLAN_COST_WORK_H

#define COST_ADD_S     0.15e-9 /* summing one byte */
#define COST_CODING_S  4e-9    /* typical encoding and decoding of one float */
#define COST_MESSAGE_S 5e-6    /* each additional concurrent message */
#define COST_PACK_S    18e-9   /* packing and unpacking an index-value pair */
#define COST_DECODE_S  12e-9   /* decoding a coordinate of a sparse payload */
#define COST_MERGE_S   5e-9    /* merging it with others */

#define COST_WINDOW_MAX (64 << 20) /* maximum bytes in flight, and of a flat allreduce */

#define COST_FAR_S 4e-3 /* one-way latency from which a path counts as long */
/* TCP's slow start makes the measured rate of a long path a lower bound. Too deep a pipeline costs
 * only memory, so it is sized for this rate at least. */
#define COST_FAR_BYTES_PER_S 125e6

enum {
	COST_SEGMENT_MIN = 16 << 10, /* bytes of a TLS record; segments are multiples of it */
	COST_SEGMENT_MAX = 8 * COST_SEGMENT_MIN,
	COST_DEPTH_MAX = 1024 /* segments in flight */
};

/* The fixed reference network for which a compressor's collective is chosen. Changing these values,
 * or COST_DECODE_S, changes the results of stored runs. */
#define COST_REFERENCE_ALPHA_S 50e-6
#define COST_REFERENCE_BETA_S  1e-9

/* Another algorithm is chosen if it takes less than this fraction of a ring's time. A ring crosses
 * a shared link once in each direction, direct messages once for each pair, which this model does
 * not include. */
#define COST_WORTH 0.9

/* Returns the number of members that take part in recursive doubling: a power of two. */
static inline int cost_doubling_members(int members)
{
	int power = 1;

	while (power <= members / 2)
		power *= 2;
	return power;
}

#endif

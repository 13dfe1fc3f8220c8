/* CPU time of a rank's work in a collective, in seconds. The planner and the ranks use the same
 * constants, so they choose the same algorithm. */
#ifndef DSTRAIN_LIB_PLAN_COST_WORK_H
#define DSTRAIN_LIB_PLAN_COST_WORK_H

#define COST_ADD_S     0.15e-9 /* summing one byte */
#define COST_MESSAGE_S 5e-6    /* each additional concurrent message */
#define COST_PACK_S    18e-9   /* packing and unpacking an index-value pair */
#define COST_DECODE_S  12e-9   /* decoding a coordinate of a sparse payload */
#define COST_MERGE_S   5e-9    /* merging it with others */

#define COST_WINDOW_MAX (64 << 20) /* maximum bytes that a flat allreduce may receive */

/* The fixed reference network for which a compressor's collective is chosen. Changing these values,
 * or COST_DECODE_S, changes the results of stored runs. */
#define COST_REFERENCE_ALPHA_S 50e-6
#define COST_REFERENCE_BETA_S  1e-9

/* Another algorithm is chosen if it takes less than this fraction of a ring's time. A ring crosses
 * a shared link once in each direction, direct messages once for each pair, which this model does
 * not include. */
#define COST_WORTH 0.9

#endif

/* Staleness, participation and consensus distance, for asynchronous and partial averaging. */
#ifndef DSTRAIN_LIB_PROTOCOL_DRIFT_H
#define DSTRAIN_LIB_PROTOCOL_DRIFT_H

#include <stddef.h>

struct buf;
struct json;
struct wire;

/* Metrics of one step, for one rank or merged over all ranks. NAN: not applicable. */
struct drift {
	double waited_s;		  /* time waited for other ranks before the step */
	double staleness, staleness_most; /* missing updates of other ranks: median, maximum */
	double participants;		  /* number of ranks that averaged together */
	double consensus;		  /* relative distance of the weights from that average */
	double accepted;		  /* fraction of updates accepted */
	/* Evaluations only: results of the rank's local weights on the whole test set. */
	double worst_loss, worst_accuracy;
};

struct drift drift_none(void);
/* Merges `count` structs, `stride` bytes apart. Averages the applicable metrics, but takes the
 * maximum of staleness_most and the worst of worst_*. */
struct drift drift_merge(const struct drift *first, size_t stride, size_t count);
/* Formats "  staleness 1.5 (max 4)  3.0 ranks averaged", or "" if neither applies. Returns text. */
char *drift_show(char *text, size_t size, const struct drift *drift);
void drift_put(struct buf *out, const struct drift *drift);
struct drift drift_get(struct wire *wire);
void drift_add_json(struct json *to, const struct drift *drift); /* applicable metrics only */

#endif

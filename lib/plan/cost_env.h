/* The inputs and the result of the cost model; see cost.h. */
#ifndef DSTRAIN_LIB_PLAN_COST_ENV_H
#define DSTRAIN_LIB_PLAN_COST_ENV_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/plan/coll_rules.h"
#include "lib/plan/groups.h"

struct flow_net;
struct links;

/* The algorithms by which runtime/exchange/exchange.c sums compressed messages, which cannot be
 * reduced in transit. */
enum cost_method {
	COST_CHOSEN, /* the cheapest for the group */
	COST_GATHER, /* allgather of whole payloads */
	COST_OWNERS, /* each slice is summed by its owner, then gathered */
	COST_SPARSE, /* index-value pairs, merged */
	COST_FACTORS /* an allreduce of left factors (ratio), then of right factors (sum_ratio) */
};

/* Ratio of a compressor, and its speed on one core. */
struct cost_codec {
	double ratio;		   /* bytes sent per byte of float32; 0: no compressor */
	double sum_ratio;	   /* likewise for the owners' sums; 0: equal to `ratio` */
	double encode_s, decode_s; /* per byte of float32 */
	bool feedback;		   /* error feedback: a rank decodes its own message */
	double chosen;		   /* fraction of the coordinates sent; 0: all */
	bool very_sparse;	   /* few coordinates are sent, even if their number varies */
	enum cost_method way;
	double bucket_bytes; /* float32 bytes per exchange; 0: the whole vector */
};

/* Totals over tensors that travel as low-rank factors, or whole with the left factors. */
struct cost_factors {
	size_t rank;
	double count, left, right;	   /* parameters, and values of the two sums */
	double product_flops, basis_flops; /* with the gradient, and to orthonormalise */
};

/* Latency from which the longest path counts, and several paths may be faster than one. */
#define COST_KNOWN_S 1e-3

/* Network parameters by which ranks choose algorithms and batch sizes. */
struct cost_measured {
	double alpha_s;		    /* latency of a message */
	double beta_s, ring_beta_s; /* seconds per byte sent to all others, and to the next rank */
};

/* Returns the cost of messages as the ranks know it. */
static inline struct coll_cost cost_of_ranks(const struct cost_measured *measured)
{
	return (struct coll_cost){ .alpha_s = measured->alpha_s,
				   .beta_s = measured->beta_s,
				   .message_s = COST_MESSAGE_S,
				   .ring_beta_s = measured->ring_beta_s };
}

/* Returns the cost within islands. Links do not describe those within a host. */
static inline struct cost_measured cost_or_default(struct cost_measured measured)
{
	if (measured.beta_s > 0)
		return measured;
	return (struct cost_measured){ coll_cost_default.alpha_s, coll_cost_default.beta_s };
}

/* Ranks on hosts. All borrowed. */
struct cost_env {
	const struct links *links;
	struct flow_net *net; /* flow model of `links` */
	const double *rates;  /* segment_index_rates of `links`, for speed; may be NULL */
	const int *host_of;   /* [world] */
	int world;
	double bytes; /* size of the vector */
	struct cost_codec codec;
	struct cost_measured measured;
	bool brief; /* skips the bottleneck analysis, which halves the time */
};

struct cost {
	double seconds;	   /* time of the slowest group */
	double latency_s;  /* part of it that does not depend on the bytes */
	int slowest;	   /* index of that group */
	int limit;	   /* the limiting segment, or a FLOW_BY_* value */
	int crossing;	   /* concurrent hops over that segment; 0: none */
	int from, to;	   /* hosts of the slowest hop */
	double bytes_sent; /* maximum over the ranks */
	double codec_s;	   /* encoding and decoding, not included in `seconds` */
};

#endif

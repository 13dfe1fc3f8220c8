/* Runs the collectives that a script requests, on the memory that it shares with the worker. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_GROUP_COLL_H
#define DSTRAIN_RUNTIME_SCRIPT_GROUP_COLL_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/plan/groups.h"
#include "runtime/coll/coll.h"
#include "runtime/coll/coll_cost.h"

/* Keep in sync with dstrain/_group/channel.py. */
enum group_request_kind {
	GROUP_LAYOUT,	/* reply: this rank, then for each rank the first rank on its host, and
			   whether it may share memory with this one, as u32 */
	GROUP_OPEN,	/* reply: the socket of a new channel */
	GROUP_MAP,	/* reply: the descriptor of `bytes` of memory, which replaces the old one */
	GROUP_POST,	/* body: a notice for `peer` */
	GROUP_COLLECT,	/* reply: see group_mail_collect */
	GROUP_QUERY,	/* body and reply: see group_store_query */
	GROUP_COUNT,	/* the script sent `bytes` directly, in `total` nanoseconds; no reply */
	GROUP_CLASSIFY, /* body and reply: see classify_files in group.c */

	/* Collectives. The body lists the members, as u32. */
	GROUP_SUM,	 /* of the float32 values in `bytes` at offset `total` */
	GROUP_BROADCAST, /* of the first `bytes`, from member `peer` */
	GROUP_BARRIER,
	GROUP_EXCHANGE, /* the body lists transfers instead: sends (0 or 1), rank, offset and
			   length, as u64. If `total` is 1, transfers of dropped ranks may fail, and
			   the reply lists those ranks, as u32 */
};

/* In the host's byte order, and followed by the body. */
struct group_request {
	uint32_t kind, peer;
	uint64_t id; /* the same on all members, and different for each collective */
	uint64_t bytes;
	uint64_t total;	 /* bytes of the tensor, if it is broadcast in several requests */
	uint64_t length; /* of the body */
};

/* The order and algorithm of sums over all ranks. Valid when zeroed. */
struct group_plan {
	int *ranks; /* [world] */
	struct coll_cost cost;
	struct partition partition;
	struct coll_parts *parts; /* may be NULL */
	enum coll_algorithm algorithm;
};

/* State of a channel's collectives. */
struct group_coll {
	struct net *net;
	struct group_plan plan;
	unsigned char *memory;
	size_t memory_bytes;
	struct group_request request;
	struct buf body;
};

/* Replaces the plan with a copy of `group`. */
void group_plan_set(struct group_plan *plan, const struct group *group,
		    enum coll_algorithm algorithm);
/* Returns the plan's group, which borrows from it. */
struct group group_plan_world(const struct group_plan *plan, const struct net *net);
void group_plan_release(struct group_plan *plan);

/* Validates and runs coll->request, and blocks until this rank's part is done. */
int group_coll_run(struct group_coll *coll, struct buf *reply, struct error *err);

#endif

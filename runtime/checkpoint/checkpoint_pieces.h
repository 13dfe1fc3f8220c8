/*
 * Uploads the files that all ranks share in parallel. One rank per host sends a piece, because
 * the host's link is the bottleneck. Links that were faster at the last checkpoint get larger
 * pieces.
 */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_PIECES_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_PIECES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct checkpoint_file;
struct checkpoint_parts;
struct error;
struct group;
struct net;

/* Large enough that sending a piece takes longer than agreeing on it. */
enum { CHECKPOINT_PIECE_BYTES = 8 << 20 };

/* If zeroed, rank 0 sends everything. The caller sets net, world and local. */
struct checkpoint_pieces {
	struct net *net;	   /* borrowed */
	const struct group *world; /* all ranks in ascending order; borrowed */
	bool local;		   /* this host also runs the orchestrator */
	double bytes_per_s;	   /* measured rate to the orchestrator; 0: unknown */
};

/* Returns true, on all ranks, if the shared files are large enough to split and several hosts
 * have them. */
bool checkpoint_pieces_pay(const struct checkpoint_pieces *pieces,
			   const struct checkpoint_parts *parts);
/* Collective. Trims each file, of which every rank has a full copy, to this rank's piece. Sizes
 * and headers come from rank 0. */
int checkpoint_pieces_cut(const struct checkpoint_pieces *pieces, struct checkpoint_file *files,
			  size_t count, struct error *err);
/*
 * Divides `count` elements so that rank r gets ends[r - 1] to ends[r]. rates[r] is the rate of
 * its link: 0 if unknown, INFINITY if local, and negative if another rank sends for its host.
 */
void checkpoint_pieces_share(const float *rates, size_t world, uint64_t count, uint64_t *ends);

#endif

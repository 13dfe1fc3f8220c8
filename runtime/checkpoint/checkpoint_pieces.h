/*
 * Pieces of the files that all ranks have in common: one rank of each host sends a part of them, as
 * the link of a host is slower than the way inside it. Links that were faster at the last
 * checkpoint get more.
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

/* A piece takes at least as long as the messages that agree on it. */
enum { CHECKPOINT_PIECE_BYTES = 8 << 20 };

/* Zeroed: rank 0 sends all. Initialise net, world and local. */
struct checkpoint_pieces {
	struct net *net;	   /* borrowed */
	const struct group *world; /* all ranks, in order of numbers; borrowed */
	bool local;		   /* no link separates this host from the orchestrator */
	double bytes_per_s;	   /* to the orchestrator, as measured; 0: unknown */
};

/* True, on all ranks, if the common files are large enough for pieces, and several hosts have them.
 */
bool checkpoint_pieces_pay(const struct checkpoint_pieces *pieces,
			   const struct checkpoint_parts *parts);
/* Cuts each file, which all ranks have whole, down to this rank's piece of it. Sizes and headers
 * are those of rank 0. A collective. */
int checkpoint_pieces_cut(const struct checkpoint_pieces *pieces, struct checkpoint_file *files,
			  size_t count, struct error *err);
/*
 * Divides `count` numbers: rank r gets those from ends[r - 1] to ends[r]. rates[r] is that of its
 * link, 0 if unknown, INFINITY without a link, and negative if another rank of its host sends.
 */
void checkpoint_pieces_share(const float *rates, size_t world, uint64_t count, uint64_t *ends);

#endif

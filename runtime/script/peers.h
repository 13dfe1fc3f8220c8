/* Communication between the ranks' scripts, other than the exchange of gradients. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_PEERS_H
#define DSTRAIN_RUNTIME_SCRIPT_PEERS_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/coll/coll.h"
#include "runtime/transport/transport.h"

struct buf;
struct error;

/* The collective operations of a script. Keep in sync with dstrain/_attach/run.py. */
enum peers_call { PEERS_BACKWARD, PEERS_START, PEERS_MEET, PEERS_SCORE, PEERS_MEAN, PEERS_WEIGH };

/* Zeroed is valid, and stands for a rank without peers. */
struct script_peers {
	struct net *net;
	struct group world; /* in rank order */
	int *ranks;	    /* of `world` */
	bool lockstep;	    /* all ranks make the same calls in every step */
	bool sending, expects;
	unsigned char call[4]; /* the last announcement */
	struct net_request send;
};

void peers_join(struct script_peers *peers, struct net *net, int world, bool lockstep);
/* Ranks whose scripts make different calls would wait for each other forever. In lockstep, each
 * rank therefore announces a call to the next rank, and checks the previous rank's announcement
 * before it blocks. */
int peers_announce(struct script_peers *peers, enum peers_call call, size_t step,
		   struct error *err);
/* Does nothing unless an announcement is unchecked. */
int peers_check(struct script_peers *peers, size_t step, struct error *err);
/* Collective. Appends each rank's bytes to *out, after their length as a u64. */
int peers_gather(struct script_peers *peers, const struct buf *own, struct buf *out,
		 struct error *err);
void peers_release(struct script_peers *peers); /* after net_close */

#endif

/*
 * Brings a copy of a run directory up to date, in the messages of output_stream.h. A round is:
 *   source ENTRY... END,  copy WANT... END,  source file... END
 * WANT and FILE end with the offset from which a growing file is sent.
 */
#ifndef DSTRAIN_CMD_UNATTENDED_MIRROR_H
#define DSTRAIN_CMD_UNATTENDED_MIRROR_H

#include "lib/config/opt.h"
#include "lib/protocol/output_stream.h"

/* The files of a run directory, as a set of bits. Hosts files and `--notify` are never copied. */
enum mirror_part {
	MIRROR_DEFINITION = 1, /* the recipe and its inputs */
	MIRROR_RESULTS = 2,    /* everything that the coordinator writes, except: */
	MIRROR_CHECKPOINTS = 4,
	MIRROR_RECORD = 8, /* RUNDIR_UNATTENDED */
	MIRROR_ALL = 15
};

/* The caller sets the first block. */
struct mirror {
	struct output_stream stream;
	const char *root;
	struct opt_texts patterns; /* files to send or to accept; see mirror_select */
	bool keeps_newer;	   /* the source may be older than the copy */

	uint64_t newest_step; /* of the source's checkpoints, after a complete round; else 0 */
};

/* Adds the patterns of the parts. */
void mirror_select(struct mirror *mirror, unsigned parts);
/* Run one round. After a failure, the stream cannot be used any more. The copy changes only once
 * all files have arrived. mirror_receive returns 1 if some vanished before they were sent. */
int mirror_send(struct mirror *mirror, struct error *err);
int mirror_receive(struct mirror *mirror, struct error *err);
/* Syncs what rounds leave unsynced: files that grow, and directories. */
int mirror_sync(const char *root, struct error *err);
/* Returns the pause after a round of this duration, so that rounds use a fraction of the link. */
double mirror_pause(double round_s);
void mirror_release(struct mirror *mirror);

#endif

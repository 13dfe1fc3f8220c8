/*
 * Brings a copy of a run directory up to date, in the messages of output_stream.h. A round is:
 *   source ENTRY... END,  copy WANT... END,  source file... END
 * WANT has a name, a digest of the copy's last bytes, their offset, and the version's size and
 * time. The first END shows whether the source lacks outputs, and the second whether the copy
 * continues an earlier generation. FILE ends with the offset, and FINISH with a digest. Within a
 * file, END only shows that the source is busy. The source may be of 0.4.0, which ignores versions
 * and sends no digest.
 *
 * All files but the logs and metrics form a generation. The source pins them with hard links, and
 * the copy stages them until all have arrived. Both outlast a connection.
 */
#ifndef DSTRAIN_CMD_UNATTENDED_MIRROR_H
#define DSTRAIN_CMD_UNATTENDED_MIRROR_H

#include "lib/config/opt.h"
#include "lib/protocol/output_stream.h"
#include "lib/system/digest.h"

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
	bool is_final; /* the source no longer changes, so an earlier generation is not continued */
	const char *pins;	     /* source: a directory in `root`, for this copy alone */
	struct output_files omitted; /* source: sorted, flagged GONE, and owned */

	unsigned failures;	  /* copy: incomplete rounds from a final source */
	bool lacks_outputs;	  /* copy: the source has no whole generation of them */
	struct output_files sent; /* source: the files that the copy is known to have */
	uint64_t newest_step;	  /* of the source's checkpoints, after a complete round; else 0 */
};

/* Adds the patterns of the parts. */
void mirror_select(struct mirror *mirror, unsigned parts);
/* Run one round. After a failure, the stream cannot be used any more. mirror_receive returns 1 if
 * the copy needs another round to be up to date. */
int mirror_send(struct mirror *mirror, struct error *err);
int mirror_receive(struct mirror *mirror, struct error *err);
void mirror_unpin(const struct mirror *mirror); /* once no round will follow */
/* Finishes a commit that was interrupted, if there is one. */
int mirror_commit(const char *root, struct error *err);
/* Syncs what rounds leave unsynced: files that grow, and directories. */
int mirror_sync(const char *root, struct error *err);
/* Returns the pause after a round of this duration, so that rounds use a fraction of the link. */
double mirror_pause(double round_s);
void mirror_release(struct mirror *mirror);

/* The remaining functions serve both sides of a round. */
bool mirror_grows(const char *name);
/* A live file belongs to no generation, and is copied as it is at that moment. */
bool mirror_is_live(const char *name);
/* Shows whether two files agree up to `end`. */
void mirror_digest_tail(char digest[DIGEST_HEX], int fd, uint64_t end);
/* Returns a path in `root`/`dir` that only this version of the file has. Caller frees. */
char *mirror_version(const char *root, const char *dir, const struct output_file *file);
/* Removes all other versions from `root`/`dir`. */
void mirror_keep(const char *root, const char *dir, const struct output_files *kept);
/* Commits are exclusive, so a shared lock shows a whole generation. Close the result to unlock. */
int mirror_lock(const char *root, int operation);
int mirror_list(const struct mirror *mirror, struct output_files *out, struct error *err);

#endif

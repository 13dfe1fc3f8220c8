/* Sends a checkpoint's files to the workers that resume from it. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_RESTORE_H
#define DSTRAIN_LIB_ORCHESTRATOR_RESTORE_H

#include <stddef.h>
#include <stdint.h>

struct channel;
struct error;
struct heartbeat;
struct json;
struct manifest;
struct output_files;
struct restore;

/* A rank's report from struct control_ready. */
struct restore_rank {
	uint32_t replica;
	struct json *selection; /* NULL: the rank needs whole files */
};

/* All borrowed. */
struct restore_env {
	struct channel *channels; /* [count], in rank order */
	size_t count;
	uint32_t world;			  /* replicas */
	const struct restore_rank *ranks; /* NULL: each rank is a whole replica */
	struct heartbeat *heartbeat;	  /* serves the channels while a file is read */
	const char *dir;
	const struct manifest *manifest;
};

/*
 * Replica 0 receives the model and broadcasts it. If the number of replicas is unchanged, each
 * receives its own state. Otherwise compression residuals are redistributed: replica r receives the
 * sum of the residuals of former replicas r, r + world, r + 2 world, and so on. A rank with a
 * selection receives excerpts (lib/checkpoint/excerpt.h) instead of files.
 */
struct restore *restore_new(const struct restore_env *env);
/* For ranks that inherit their state: sends only the private tensors of the newest checkpoint in
 * `checkpoints`, which a rank uses if it has lost its own. Returns NULL if there is none. */
struct restore *restore_new_private(const struct restore_env *env, const char *checkpoints);
/* Refills the channels' buffers with the next chunks as they drain. Returns 1 when everything has
 * been queued, and 0 if chunks remain. */
int restore_send(struct restore *restore, struct error *err);
/* Appends the files that a rank would read from its host's store. */
void restore_list(const struct restore *restore, uint32_t rank, struct output_files *out);
/* Queues their digests instead of their contents, for channel i, which has one rank. */
void restore_refer(struct restore *restore, size_t i);
void restore_free(struct restore *restore); /* may be NULL */

#endif

/*
 * Saves and restores a rank's part of a checkpoint; the orchestrator stores the files. Rank 0
 * provides model.safetensors (the mean over ranks, if they differ) and optimizer.safetensors.
 * rank-N.safetensors holds the own state of rank N. A script adds state in its own format:
 * script.pt from rank 0, and rank-N.pt. The private tensors of sync.only are in none of these, but
 * in one file per slot (lib/checkpoint/private.h). If several ranks share a replica of the model,
 * they write these files together, as if the replica were one rank (checkpoint_layout.h).
 */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/checkpoint/checkpoint_parts.h"

struct checkpoint_memory;
struct checkpoint_sender;
struct error;
struct view_state_source;

/* Collective: every rank calls it at the same step. If `continues`,
 * the state is copied and sent in the background, memory permitting. A script's is copied to disk.
 */
int checkpoint_save(const struct checkpoint_parts *parts, size_t step, bool continues,
		    struct checkpoint_sender *sender, struct error *err);

/* A lower bound of what this rank adds to the size of a checkpoint. It omits a script's state. */
uint64_t checkpoint_least_bytes(const struct checkpoint_parts *parts, unsigned rank);

/* Saves only model.safetensors, with rank 0's `weight`. Every rank calls it at the same step. */
void checkpoint_save_model(const struct backend *backend, const char *type, const void *weight,
			   size_t step, struct checkpoint_sender *sender);

/*
 * Restores a checkpoint, copying each array to its destination as it arrives. Rank 0 receives
 * the model, and every rank receives its private state.
 */
struct checkpoint_reader;
struct control_chunk;

/* `world` lists all ranks in ascending order. Borrows all arguments. */
struct checkpoint_reader *checkpoint_reader_new(const struct checkpoint_parts *parts,
						struct net *net, const struct group *world);
/* Returns control_ready.selection, or NULL if the rank needs whole files. The caller frees it. */
char *checkpoint_reader_select(struct checkpoint_reader *reader);
/* Consumes the next chunk of a file. May be called from any thread while the rank waits.
 * checkpoint_reader_end reports any error. */
void checkpoint_reader_take(struct checkpoint_reader *reader, const struct control_chunk *chunk);
/* Collective. Broadcasts rank 0's weights and optimizer state to the ranks that received none of
 * their own. Without a checkpoint, these are the initial weights. */
int checkpoint_reader_end(struct checkpoint_reader *reader, struct error *err);
/* Like checkpoint_reader_end, but restores the state that the ranks kept from the previous view;
 * `memory` holds this rank's, if any. Residuals are reassigned as they are for a checkpoint. */
int checkpoint_reader_inherit(struct checkpoint_reader *reader,
			      const struct checkpoint_memory *memory,
			      const struct view_state_source *state_source, struct error *err);
/* Returns a static message if state was reset because the layout has changed, or NULL. */
const char *checkpoint_reader_warning(const struct checkpoint_reader *reader);
void checkpoint_reader_free(struct checkpoint_reader *reader); /* may be NULL */

#endif

/*
 * A rank's part of a checkpoint: written here, stored by the orchestrator. model.safetensors holds
 * the model (the mean over the ranks where they differ), optimizer.safetensors the optimizer state;
 * both come from rank 0. rank-N.safetensors holds the state of rank N alone. A script adds state in
 * a form of its own: script.pt from rank 0, and rank-N.pt.
 */
#ifndef DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_H
#define DSTRAIN_RUNTIME_CHECKPOINT_CHECKPOINT_H

#include <stdbool.h>
#include <stddef.h>

struct checkpoint_memory;
struct checkpoint_sender;
struct error;
struct exchange;
struct group;
struct net;
struct sync;
struct backend;
struct view_state_source;

/* Contents of a checkpoint. All pointers are borrowed. */
struct checkpoint_parts {
	struct backend *backend;
	struct sync *sync;
	struct exchange *exchange;
	float *shares; /* [world] samples of a batch; NULL: equal ones */
	size_t world;
	bool replicated; /* weights and optimizer state are the same on all ranks */
};

/* A collective where ranks differ: every rank calls it at the same step. `continues`: more steps
 * follow, which wait no longer than for a copy, if there is memory for one. */
int checkpoint_save(const struct checkpoint_parts *parts, size_t step, bool continues,
		    struct checkpoint_sender *sender, struct error *err);

/*
 * Files of a checkpoint to restore: their arrays are put in place as they arrive. Rank 0 gets the
 * model, and all ranks get what they have of their own.
 */
struct checkpoint_reader;
struct control_chunk;

/* `world`: all ranks, in order of numbers. Borrows all arguments. */
struct checkpoint_reader *checkpoint_reader_new(const struct checkpoint_parts *parts,
						struct net *net, const struct group *world);
/* Takes the next piece of a file, on any thread, as long as the rank waits. checkpoint_reader_end
 * returns the error, if there is one. */
void checkpoint_reader_take(struct checkpoint_reader *reader, const struct control_chunk *chunk);
/* Collective: all ranks receive the weights and the optimizer state of rank 0, which without files
 * are the initial ones, unless they have had their own. */
int checkpoint_reader_end(struct checkpoint_reader *reader, struct error *err);
/* The same for a view after the first one: the state comes from what ranks have kept, which is in
 * `memory` if this one has. Its residuals go to the ranks that a checkpoint would bring them to. */
int checkpoint_reader_inherit(struct checkpoint_reader *reader,
			      const struct checkpoint_memory *memory,
			      const struct view_state_source *state_source, struct error *err);
void checkpoint_reader_free(struct checkpoint_reader *reader); /* may be NULL */

#endif

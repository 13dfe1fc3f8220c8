/* A view is a period in which the same ranks train. They take state from one to the next. */
#ifndef DSTRAIN_LIB_PROTOCOL_VIEW_H
#define DSTRAIN_LIB_PROTOCOL_VIEW_H

#include <stdbool.h>
#include <stdint.h>

struct buf;
struct control_frame;
struct error;
struct wire;

#define VIEW_NONE UINT32_MAX /* in place of a rank */

/* Weights and optimizer state that a rank has kept. */
struct view_kept {
	uint32_t rank; /* its number in the last view in which it trained */
	uint64_t step; /* completed */
	/* All ranks left at this step, with the mean of their weights. False after a failure: the
	 * weights are the rank's own. */
	bool common;
	uint64_t first_step; /* of that view; lower than another rank's: the state is outdated */
	uint64_t samples, steps_per_epoch; /* for the manifest of a checkpoint */
};

void view_put_kept(struct buf *out, const struct view_kept *kept);
struct view_kept view_get_kept(struct wire *wire);

/* Origin of the weights and optimizer state with which the ranks of a view begin. */
struct view_state_source {
	/* [count] Former number of each rank that has kept its state; VIEW_NONE: the rank has none
	 * of use. Owned. */
	uint32_t *ranks;
	uint32_t count; /* ranks; 0: none has kept its state, and a checkpoint may follow */
	uint32_t donor; /* all get its optimizer state, and its weights */
	bool mean;	/* unless they get the mean of all weights that were kept */
	bool common;	/* as of struct view_kept: compression residuals go on, too */
	/* An evaluation and a checkpoint after the first step of the view are complete. */
	bool evaluated, saved;
};

/* The payload of OUT. */
void view_put_out(struct buf *frames, const struct view_kept *kept, uint32_t count);
/* The caller frees *out, which is NULL after a failure. */
int view_get_out(struct view_kept **out, uint32_t *count, const struct control_frame *frame,
		 struct error *err);

/* Part of a plan. */
void view_put_state_source(struct buf *out, const struct view_state_source *state_source);
struct view_state_source view_get_state_source(struct wire *wire);
void view_state_source_release(struct view_state_source *state_source);

#endif

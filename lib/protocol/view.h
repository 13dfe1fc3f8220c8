/* A view is a period with a fixed set of ranks. Workers carry training state from view to view. */
#ifndef DSTRAIN_LIB_PROTOCOL_VIEW_H
#define DSTRAIN_LIB_PROTOCOL_VIEW_H

#include <stdbool.h>
#include <stdint.h>

struct buf;
struct wire;

#define VIEW_NONE UINT32_MAX /* no rank */

/* Describes the weights and optimizer state that a rank retains in memory. */
struct view_kept {
	uint32_t rank;	/* its rank in the last view in which it trained */
	uint32_t owner; /* 1 + the slot of its host whose private tensors it has; 0: none */
	uint64_t step;	/* steps completed */
	/* All ranks left at this step, with averaged weights. False after a failure, when the
	 * weights are local to the rank. */
	bool common;
	uint64_t first_step; /* first step of that view; state from an earlier view is outdated */
	uint64_t samples, steps_per_epoch; /* for the manifest of a checkpoint */
};

void view_put_kept(struct buf *out, const struct view_kept *kept);
struct view_kept view_get_kept(struct wire *wire);

/* Origin of the weights and optimizer state with which the ranks of a view begin. */
struct view_state_source {
	/* [count] Former rank of each rank that retained state, or VIEW_NONE if it has no usable
	 * state. Owned. */
	uint32_t *ranks;
	uint32_t count; /* world size; 0: no retained state, so a checkpoint may be restored */
	uint32_t donor; /* rank that broadcasts its optimizer state and weights */
	bool mean;	/* use the average of all retained weights instead of the donor's */
	bool common;	/* see struct view_kept; compression residuals also carry over */
	/* The evaluation and the checkpoint at the view's starting step are already done. */
	bool evaluated, saved;
};

void view_state_source_release(struct view_state_source *state_source);

#endif

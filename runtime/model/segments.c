/*
 * Segments of a model whose activations are computed again in the backward pass, from the output of
 * the segment before: Chen et al., "Training deep nets with sublinear memory cost", 2016. A segment
 * may end where no later layer reads an earlier output: behind each residual branch of a
 * transformer, or anywhere in a plain chain of layers.
 */
#include "runtime/model/node.h"

/* Sets the segment of nodes[begin..end]. */
static void set_segment(struct model *model, size_t begin, size_t end)
{
	for (size_t i = begin; i <= end; i++) {
		struct node *node = &model->nodes[i];

		node->begin = begin;
		node->end = end;
		/* The activations of the last segment are still there. */
		node->again = begin >= model->first && end + 1 < model->node_count;
	}
}

size_t model_divide(struct model *model, size_t every)
{
	size_t end = model->node_count - 1, ends = 0;
	int earliest = (int)end; /* output that a node behind `i` reads */

	for (size_t i = end; i-- > model->first;) {
		const struct node *next = &model->nodes[i + 1];

		for (size_t k = 0; k < next->fed_by; k++)
			if (next->from[k] != FROM_BATCH && next->from[k] < earliest)
				earliest = next->from[k];
		if (earliest < (int)i || ++ends % every != 0)
			continue;
		set_segment(model, i + 1, end);
		end = i;
	}
	set_segment(model, model->first, end);
	if (model->first) /* a stage keeps its input */
		set_segment(model, 0, model->first - 1);
	return ends;
}

/* Batches of samples, and shapes. */
#include "runtime/model/batch.h"

#include <stdio.h>

size_t shape_count(const struct shape *shape)
{
	size_t count = 1;

	for (size_t i = 0; i < shape->rank; i++)
		count *= shape->dim[i];
	return count;
}

char *shape_show(char out[SHAPE_TEXT], const struct shape *shape)
{
	size_t length = (size_t)snprintf(out, SHAPE_TEXT, "[");

	for (size_t i = 0; i < shape->rank; i++)
		length += (size_t)snprintf(out + length, SHAPE_TEXT - length, "%s%zu",
					   i ? ", " : "", shape->dim[i]);
	snprintf(out + length, SHAPE_TEXT - length, "]");
	return out;
}

static size_t sample_length(const float *targets, size_t labels)
{
	while (labels > 0 && targets[labels - 1] == BATCH_IGNORED)
		labels--;
	return labels;
}

size_t batch_length(const struct batch *batch, size_t labels)
{
	size_t longest = 1;

	for (size_t i = 0; i < batch->count; i++) {
		size_t length = sample_length(batch->targets + i * labels, labels);

		longest = length > longest ? length : longest;
	}
	return longest;
}

struct score batch_count_targets(const struct batch *batch, size_t labels)
{
	struct score score = { 0 };

	for (size_t i = 0; i < batch->count; i++)
		score.padding += labels - sample_length(batch->targets + i * labels, labels);
	for (size_t i = 0; i < batch->count * labels; i++)
		score.ignored += batch->targets[i] == BATCH_IGNORED;
	score.count = batch->count * labels - score.ignored;
	return score;
}

void score_add(struct score *sum, const struct score *part)
{
	sum->loss_sum += part->loss_sum;
	sum->weighted += part->weighted;
	sum->correct += part->correct;
	sum->count += part->count;
	sum->ignored += part->ignored;
	sum->padding += part->padding;
}

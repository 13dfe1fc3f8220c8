/* Evaluates any loss, with class weights or ignored targets. */
#include <string.h>

#include "runtime/model/layer.h"

static struct loss_call rows_from(const struct loss_call *call, size_t first, size_t count)
{
	struct loss_call part = *call;

	part.rows = count;
	part.logits += first * call->outputs;
	part.targets += first;
	if (part.dlogits)
		part.dlogits += first * call->outputs;
	return part;
}

/* Evaluates each run of rows that have targets. */
static void evaluate_masked(const struct loss *loss, const struct loss_call *call,
			    struct score *score)
{
	for (size_t first = 0, end = 0; first < call->rows; first = end) {
		bool ignored = call->targets[first] == BATCH_IGNORED;
		struct loss_call run;

		while (end < call->rows && (call->targets[end] == BATCH_IGNORED) == ignored)
			end++;
		run = rows_from(call, first, end - first);
		if (!ignored)
			loss->evaluate(&run, score);
		else if (run.dlogits)
			memset(run.dlogits, 0, run.rows * run.outputs * sizeof(float));
	}
}

void loss_evaluate(const struct loss *loss, const struct loss_call *call, struct score *score)
{
	if (call->masked) {
		evaluate_masked(loss, call, score);
		return;
	}
	if (!call->weights) {
		loss->evaluate(call, score);
		return;
	}
	for (size_t i = 0; i < call->rows; i++) {
		struct score own = { 0 };
		struct loss_call row = rows_from(call, i, 1);
		float weight = call->weights[(size_t)call->targets[i]];

		row.scale *= weight;
		loss->evaluate(&row, &own);
		score->loss_sum += own.loss_sum;
		score->weighted += (double)weight * own.loss_sum;
		score->correct += own.correct;
	}
}

/* Softmax cross-entropy -log softmax(z)[target], with one output per class. */
#include "lib/base/error.h"
#include "lib/base/slice.h"
#include "runtime/device/cross_entropy.h"
#include "runtime/device/kernels.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/layer.h"

static int softmax_cross_entropy_check(size_t classes, size_t outputs, struct error *err)
{
	if (classes < 2)
		return error_set(err, "loss 'softmax_cross_entropy' needs data with 2 or more "
				      "classes; for regression use model 'mlp'");
	if (outputs != classes)
		return error_set(err,
				 "loss 'softmax_cross_entropy' needs one output per class: "
				 "expected %zu, found %zu",
				 classes, outputs);
	return 0;
}

/* Maximum parts of the rows, and minimum outputs of a part: each part has its own sum, added in
 * order. */
enum { PARTS = 64, LEAST = 4096 };

struct parts {
	const struct loss_call *call;
	size_t rows; /* rows per part */
	double loss[PARTS];
	size_t correct[PARTS];
};

static void evaluate_part(void *arg, size_t part, size_t member)
{
	struct parts *p = arg;
	const struct loss_call *call = p->call;
	size_t first = part * p->rows, left = call->rows - first;

	(void)member;
	kernels()->cross_entropy(
		&(struct cross_entropy){
			.rows = left < p->rows ? left : p->rows,
			.outputs = call->outputs,
			.logits = call->logits + first * call->outputs,
			.targets = call->targets + first,
			.scale = call->scale,
			.gradients = call->dlogits ? call->dlogits + first * call->outputs : NULL,
		},
		&p->loss[part], &p->correct[part]);
}

static void softmax_cross_entropy_evaluate(const struct loss_call *call, struct score *score)
{
	struct parts parts = { .call = call, .rows = slice_pieces(LEAST, call->outputs) };
	size_t count;

	if (parts.rows * PARTS < call->rows)
		parts.rows = slice_pieces(call->rows, PARTS);
	count = slice_pieces(call->rows, parts.rows);
	thread_pool_run(call->pool, count, evaluate_part, &parts);
	for (size_t i = 0; i < count; i++) {
		score->loss_sum += parts.loss[i];
		score->correct += parts.correct[i];
	}
}

const struct loss loss_softmax_cross_entropy = {
	.entry = { .name = "softmax_cross_entropy",
		   .summary = "softmax cross-entropy, for classification" },
	.check = softmax_cross_entropy_check,
	.evaluate = softmax_cross_entropy_evaluate,
	.has_kernel = true,
};

/* The TensorBoard and Prometheus names of the metrics in metrics.jsonl. */
#include "lib/metrics/figure.h"

#include <stddef.h>
#include <string.h>

/* Prometheus wants base units at the end of names, and "total" after those of counters. */
const struct figure figures[] = {
	{ "step", "step", NULL, "step", "Steps completed." },
	{ "step", "epoch", "epoch", "epoch", "Epoch of the last step, starting at 1." },
	{ "step", "loss", "loss/train", "train_loss", "Mean loss over the last global batch.",
	  .diverges = true },
	{ "step", "epoch_loss", NULL, "train_epoch_loss",
	  "Mean loss over the current epoch so far.", .diverges = true },
	{ "step", "epoch_targets", NULL },
	{ "step", "lr", "lr", "learning_rate", "Learning rate." },
	{ "step", "gradient_norm", "gradient_norm", "gradient_norm",
	  "2-norm of the gradient before clipping.", .diverges = true },
	{ "step", "samples_per_s", "time/samples_per_s", "samples_per_second",
	  "Samples per second over all ranks, in the last step." },
	{ "step", "tokens_per_s", "time/tokens_per_s", "tokens_per_second",
	  "Tokens per second over all ranks, in the last step." },
	{ "step", "step_s", "time/step_s", "step_seconds", "Duration of the last step." },
	{ "step", "data_s", "time/data_s", "step_data_seconds",
	  "Data loading time in the last step, averaged over the ranks." },
	{ "step", "compute_s", "time/compute_s", "step_compute_seconds",
	  "Compute time in the last step, averaged over the ranks." },
	{ "step", "comm_s", "time/comm_s", "step_communication_seconds",
	  "Communication time in the last step, averaged over the ranks." },
	{ "step", "exposed_comm_s", "time/exposed_comm_s", "step_exposed_communication_seconds",
	  "Communication time not overlapped with computation, averaged over the ranks." },
	{ "step", "bytes_sent", "network/bytes_sent", "sent_bytes_total",
	  "Bytes sent by all ranks since the run was started or resumed.", .sums = true },
	{ "step", "payload_sent", NULL },
	{ "step", "header_sent", NULL },
	{ "step", "control_sent", NULL },
	{ "step", "payload_fp32", NULL },
	{ "step", "compression_ratio", "network/compression_ratio" },
	{ "step", "bits_per_coordinate", "network/bits_per_coordinate" },
	{ "step", "step_factor", "step_factor", "step_factor",
	  "Estimated steps for the same loss, relative to bsp." },
	{ "step", "elapsed_s", NULL, "elapsed_seconds",
	  "Total training time, including earlier attempts." },
	{ "eval", "step", NULL },
	{ "eval", "epoch", NULL },
	{ "eval", "train_loss", "loss/train_epoch" },
	{ "eval", "loss", "loss/test", "test_loss", "Loss on the test data.", .diverges = true },
	{ "eval", "accuracy", "accuracy", "test_accuracy_ratio",
	  "Accuracy on the test data, as a fraction." },
	{ "eval", "perplexity", "perplexity", "test_perplexity", "Perplexity on the test data.",
	  .diverges = true },
	{ "eval", "r2", "r2", "test_r2", "Coefficient of determination on the test data." },
	{ "eval", "rmse", "rmse", "test_rmse", "Root mean squared error on the test data." },
	{ "eval", "roc_auc", "roc_auc", "test_roc_auc",
	  "Area under the ROC curve on the test data." },
	{ "eval", "samples", NULL },
	{ "eval", "worst_loss", "loss/test_worst_rank" },
	{ "eval", "worst_accuracy", "accuracy_worst_rank" },
	{ "eval", "elapsed_s", NULL },
	{ 0 }
};

const struct figure *metric_name_find(const char *kind, const char *key)
{
	for (const struct figure *figure = figures; figure->kind; figure++)
		if (strcmp(figure->kind, kind) == 0 && strcmp(figure->key, key) == 0)
			return figure;
	return NULL;
}

/* Merges the ranks' reports of a step, and formats them as a row of metrics. */
#include "lib/rundir/step_row.h"

#include <math.h>

#include "lib/base/json.h"
#include "lib/rundir/progress_totals.h"
#include "lib/rundir/result.h"

struct control_step step_merge(const struct control_step *parts, uint32_t count)
{
	struct control_step sum = { .step = parts[0].step, .lr = parts[0].lr };
	double n = count;

	for (uint32_t i = 0; i < count; i++) {
		const struct control_step *part = &parts[i];

		sum.loss_sum += part->loss_sum;
		sum.correct += part->correct;
		sum.count += part->count;
		sum.ignored += part->ignored;
		sum.padding += part->padding;
		sum.gradient_norm += part->gradient_norm / n;
		sum.data_s += part->data_s / n;
		sum.compute_s += part->compute_s / n;
		sum.comm_s += part->comm_s / n;
		sum.exposed_comm_s += part->exposed_comm_s / n;
		sum.step_s += part->step_s / n;
		traffic_add(&sum.traffic, &part->traffic);
		sum.level += part->level / n;
		sum.epsilon = fmax(sum.epsilon, part->epsilon);
	}
	sum.drift = drift_merge(&parts[0].drift, sizeof(*parts), count);
	return sum;
}

uint64_t step_samples(const struct control_step *sum, const struct progress_totals *totals)
{
	return (sum->count + sum->ignored) /
	       (totals->tokens_per_sample ? totals->tokens_per_sample : 1);
}

uint64_t step_tokens(const struct control_step *sum)
{
	return sum->count + sum->ignored - sum->padding;
}

static struct json *new_row(const struct control_step *sum)
{
	struct json *json = json_object_new();

	json_add_text(json, "kind", "step");
	json_add_count(json, "step", sum->step);
	return json;
}

static void add_costs(struct json *json, const struct control_step *sum)
{
	json_add_real(json, "step_s", sum->step_s);
	json_add_real(json, "data_s", sum->data_s);
	json_add_real(json, "compute_s", sum->compute_s);
	json_add_real(json, "comm_s", sum->comm_s);
	json_add_real(json, "exposed_comm_s", sum->exposed_comm_s);
	traffic_add_json(json, &sum->traffic);
	if (sum->level > 0)
		json_add_real(json, "compress_level", sum->level);
	result_add_epsilon(json, sum->epsilon);
	drift_add_json(json, &sum->drift);
}

struct json *step_row(const struct control_step *sum, uint64_t epoch,
		      const struct progress_totals *totals)
{
	struct json *json = new_row(sum);

	json_add_count(json, "epoch", epoch);
	json_add_real(json, "loss", sum->loss_sum / (double)sum->count);
	json_add_real(json, "lr", sum->lr);
	json_add_real(json, "gradient_norm", sum->gradient_norm);
	json_add_real(json, "samples_per_s", (double)step_samples(sum, totals) / sum->step_s);
	if (totals->tokens_per_sample)
		json_add_real(json, "tokens_per_s", (double)step_tokens(sum) / sum->step_s);
	json_add_real(json, "epoch_loss", totals->epoch_targets ? totals->epoch_loss : NAN);
	json_add_count(json, "epoch_targets", totals->epoch_targets);
	add_costs(json, sum);
	return json;
}

struct json *step_row_of_command(const struct control_step *sum)
{
	struct json *json = new_row(sum);

	if (sum->count)
		json_add_real(json, "loss", sum->loss_sum / (double)sum->count);
	if (!isnan(sum->lr))
		json_add_real(json, "lr", sum->lr);
	if (sum->gradient_norm > 0)
		json_add_real(json, "gradient_norm", sum->gradient_norm);
	add_costs(json, sum);
	return json;
}

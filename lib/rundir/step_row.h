/* Merges the ranks' reports of a step, and formats them as a row of metrics. */
#ifndef DSTRAIN_LIB_RUNDIR_STEP_ROW_H
#define DSTRAIN_LIB_RUNDIR_STEP_ROW_H

#include <stdint.h>

#include "lib/protocol/control.h"

struct json;
struct progress_totals;

/* Returns the sums and means of parts[count], in rank order. */
struct control_step step_merge(const struct control_step *parts, uint32_t count);
/* Returns the samples of a step, and the tokens that they have without padding. */
uint64_t step_samples(const struct control_step *sum, const struct progress_totals *totals);
uint64_t step_tokens(const struct control_step *sum);
/* `totals` already include the step. Caller frees. */
struct json *step_row(const struct control_step *sum, uint64_t epoch,
		      const struct progress_totals *totals);
/* Like step_row, without epochs, samples and the figures that the script does not reveal. */
struct json *step_row_of_command(const struct control_step *sum);

#endif

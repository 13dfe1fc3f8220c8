/* The memory of a pipeline stage. */
#include "runtime/job/job_stages.h"

#include "runtime/job/job.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/stage.h"

double stages_buffer_bytes(const struct job *job, const struct model *model,
			   const struct position *position, size_t samples)
{
	size_t stages = position->count[AXIS_STAGE];
	size_t part = job_part_batch(job, samples), buffers;
	struct model_row embedding;

	if (stages <= 1 || !model_row(model_whole(model), 0, &embedding))
		return 0;
	buffers = stages_buffers(position->index[AXIS_STAGE], stages,
				 stages_micro_batches(samples, part));
	if (job->parallel.wire == PARALLEL_WIRE_BF16)
		buffers = buffers / 2 + 1;
	return (double)(buffers * part * embedding.output.dim[0] * stage_width(model)) *
	       sizeof(float);
}

/* The fused head on a GPU; see head.c. */
#include "lib/base/numbers.h"
#include "lib/base/slice.h"
#include "runtime/model/gpu/gpu_projection.h"

/* Each chunk reads the weight and updates its gradient. With about a thousand rows, that takes much
 * less time than the arithmetic. */
enum { MOST_ROWS = 2048, LARGE_VOCABULARY = 65536, PADDING = 64, ALIGN = 256 };

/* The head's temporary memory. */
struct arrays {
	size_t capacity;	  /* rows of a chunk */
	size_t stride;		  /* of logits and dlogits; tensor cores need aligned rows */
	uint32_t *row;		  /* the rows of the batch that have targets */
	float *targets;		  /* of those rows */
	float *x;		  /* [capacity][width] inputs, then their gradients */
	float *logits;		  /* [capacity][stride] */
	struct gpu_array dlogits; /* aliases logits unless it is bfloat16 */
	size_t bytes;
};

static void *take(struct arrays *arrays, void *temp, size_t bytes)
{
	void *at = (void *)((uintptr_t)temp + arrays->bytes);

	arrays->bytes += slice_round_up(bytes, ALIGN);
	return at;
}

/* `temp` is NULL if only the size is wanted. */
static struct arrays arrays_in(void *temp, size_t rows, const struct layer_plan *plan, bool bf16)
{
	size_t outputs = plan->tensor[0].shape.dim[0], width = plan->tensor[0].shape.dim[1];
	struct arrays a = {
		.capacity = numbers_min(rows, MOST_ROWS / (outputs > LARGE_VOCABULARY ? 2 : 1)),
		.stride = slice_round_up(outputs, PADDING),
	};

	a.row = take(&a, temp, rows * sizeof(*a.row));
	a.targets = take(&a, temp, rows * sizeof(float));
	a.x = take(&a, temp, a.capacity * width * sizeof(float));
	a.logits = take(&a, temp, a.capacity * a.stride * sizeof(float));
	a.dlogits = gpu_array(
		bf16 ? take(&a, temp, a.capacity * a.stride * sizeof(uint16_t)) : a.logits, bf16);
	return a;
}

static void plan_head(const void *params, const struct shape *input, const struct model_env *env,
		      struct layer_plan *plan)
{
	bool bf16 = gpu_precision(env->gpu) == GPU_BF16 && !env->forward_only;

	(void)params;
	plan->temp_bytes = arrays_in(NULL, env->max_batch * input->dim[0], plan, bf16).bytes;
}

static void copy_rows(struct gpu *gpu, struct copy_rows_call call)
{
	gpu_launch_each(gpu, GPU_copy_rows, (uint64_t)call.rows * call.width, &call);
}

/* Evaluates the rows with targets from number `first` on, as many as fit in a chunk. */
static void evaluate_chunk(const struct layer_call *call, const struct gpu_head_call *head,
			   const struct arrays *a, size_t first)
{
	const struct projection product = { .call = call,
					    .bias = PROJECTION_NO_BIAS,
					    .rows = numbers_min(a->capacity, head->count - first),
					    .out_step = a->stride,
					    .accumulate = first > 0 };
	uint32_t rows = (uint32_t)product.rows, width = (uint32_t)call->input->dim[1];

	copy_rows(call->gpu, (struct copy_rows_call){ .to = a->x,
						      .from = head->in,
						      .from_row = a->row + first,
						      .rows = rows,
						      .width = width });
	gpu_projection_forward(&product, a->x, a->logits);
	gpu_cross_entropy(call->gpu, rows,
			  &(struct cross_entropy_call){
				  .logits = a->logits,
				  .targets = a->targets + first,
				  .gradients = head->din ? a->dlogits : gpu_array(NULL, false),
				  .loss = head->loss + first,
				  .correct = head->correct + first,
				  .outputs = (uint32_t)call->output->dim[1],
				  .stride = (uint32_t)a->stride,
				  .scale = head->scale });
	if (!head->din)
		return;
	gpu_project_back(&product, gpu_array(a->x, false), a->dlogits, gpu_array(a->x, false));
	copy_rows(call->gpu, (struct copy_rows_call){ .to = head->din,
						      .from = a->x,
						      .to_row = a->row + first,
						      .rows = rows,
						      .width = width });
}

static void head_evaluate(const struct layer_call *call, const struct gpu_head_call *head)
{
	size_t rows = call->batch * call->input->dim[0];
	struct arrays a = arrays_in(call->temp, rows, call->plan,
				    head->din && gpu_precision(call->gpu) == GPU_BF16);

	gpu_launch(call->gpu, GPU_find_targets, (uint32_t[]){ 1, 1, 1 }, FIND_TARGETS_THREADS,
		   &(struct find_targets_call){ .all = head->targets,
						.found = a.targets,
						.row = a.row,
						.rows = (uint32_t)rows });
	if (head->din && head->count < rows)
		gpu_clear(call->gpu, head->din, call->batch * call->inputs * sizeof(float));
	if (head->din && head->count == 0 && call->grad[0] && !call->accumulate)
		gpu_clear(call->gpu, call->grad[0],
			  shape_count(&call->plan->tensor[0].shape) * sizeof(float));
	for (size_t first = 0; first < head->count; first += a.capacity)
		evaluate_chunk(call, head, &a, first);
}

const struct gpu_layer gpu_layer_lm_head = { .name = "lm_head",
					     .plan = plan_head,
					     .evaluate = head_evaluate };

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

/* Moves the columns of the tokens with trainable rows into `logits`, or with `back` out of them. */
static void move_columns(const struct projection *product, struct gpu_array logits, float *columns,
			 bool back)
{
	const struct layer_plan *plan = product->call->plan;
	uint32_t count = (uint32_t)plan->token_count, stride = (uint32_t)product->out_step;
	uint32_t rows = (uint32_t)product->rows;
	struct gpu_array own = gpu_array(columns, false);

	for (uint32_t i = 0; i < count; i++) {
		uint32_t token = (uint32_t)plan->tokens[i];
		struct move_column_call in = { logits, own, token, stride, i, count, rows };
		struct move_column_call out = { own, logits, i, count, token, stride, rows };

		gpu_launch_each(product->call->gpu, GPU_move_column, rows, back ? &out : &in);
	}
}

static void project(const struct projection *product, const struct arrays *a)
{
	const struct layer_call *call = product->call;
	float *columns = (float *)(void *)((char *)call->temp + call->plan->adapter_temp);

	gpu_projection_forward(*product, a->x, a->logits);
	if (call->plan->token_count == 0)
		return;
	gpu_gemm(call->gpu, &(struct gpu_gemm){ .tb = true,
						.m = product->rows,
						.n = call->plan->token_count,
						.k = call->input->dim[1],
						.a = a->x,
						.b = call->weight[TOKEN_ROWS],
						.c = columns });
	move_columns(product, gpu_array(a->logits, false), columns, false);
}

static void project_back(const struct projection *product, const struct arrays *a)
{
	const struct layer_call *call = product->call;
	size_t count = call->plan->token_count, width = call->input->dim[1], rows = product->rows;
	float *columns = (float *)(void *)((char *)call->temp + call->plan->adapter_temp);

	move_columns(product, a->dlogits, columns, true);
	if (count)
		gpu_gemm(call->gpu, &(struct gpu_gemm){
					    .ta = true,
					    .m = count,
					    .n = width,
					    .k = rows,
					    .a = columns,
					    .b = a->x,
					    .beta = product->accumulate || call->accumulate ? 1 : 0,
					    .c = call->grad[TOKEN_ROWS] });
	gpu_project_back(*product, gpu_array(a->x, false), a->dlogits, gpu_array(a->x, false));
	if (count)
		gpu_gemm(call->gpu, &(struct gpu_gemm){ .m = rows,
							.n = width,
							.k = count,
							.a = columns,
							.b = call->weight[TOKEN_ROWS],
							.beta = 1,
							.c = a->x });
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
						      .from = call->in,
						      .from_row = a->row + first,
						      .rows = rows,
						      .width = width });
	project(&product, a);
	gpu_cross_entropy(call->gpu, rows,
			  &(struct cross_entropy_call){
				  .logits = a->logits,
				  .targets = a->targets + first,
				  .gradients = call->din ? a->dlogits : gpu_array(NULL, false),
				  .loss = head->loss + first,
				  .correct = head->correct + first,
				  .outputs = (uint32_t)call->output->dim[1],
				  .stride = (uint32_t)a->stride,
				  .scale = head->scale });
	if (!call->din)
		return;
	project_back(&product, a);
	copy_rows(call->gpu, (struct copy_rows_call){ .to = call->din,
						      .from = a->x,
						      .to_row = a->row + first,
						      .rows = rows,
						      .width = width });
}

static void head_evaluate(const struct layer_call *call, const struct gpu_head_call *head)
{
	size_t rows = call->batch * call->input->dim[0];
	struct arrays a = arrays_in(call->temp, rows, call->plan,
				    call->din && gpu_precision(call->gpu) == GPU_BF16);

	gpu_launch(call->gpu, GPU_find_targets, (uint32_t[]){ 1, 1, 1 }, FIND_TARGETS_THREADS,
		   &(struct find_targets_call){ .all = head->targets,
						.found = a.targets,
						.row = a.row,
						.rows = (uint32_t)rows });
	if (call->din && head->count < rows)
		gpu_clear(call->gpu, call->din, call->batch * call->inputs * sizeof(float));
	for (size_t i = 0; i < call->plan->tensors; i++)
		if (call->din && head->count == 0 && call->grad[i] && !call->accumulate)
			gpu_clear(call->gpu, call->grad[i],
				  shape_count(&call->plan->tensor[i].shape) * sizeof(float));
	for (size_t first = 0; first < head->count; first += a.capacity)
		evaluate_chunk(call, head, &a, first);
}

const struct gpu_layer gpu_layer_lm_head = { .name = "lm_head",
					     .plan = plan_head,
					     .evaluate = head_evaluate };

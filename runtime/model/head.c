/*
 * The output layer of a language model, fused with its loss. It gathers a chunk of the rows that
 * have targets, computes their logits, loss and gradients, and continues with the next chunk.
 */
#include "runtime/model/head.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/numbers.h"
#include "runtime/device/cpu.h"
#include "runtime/model/projection.h"

/* Each chunk reads the whole weight, so larger chunks are faster, but their logits need memory. */
enum { MOST_ROWS = 256, LARGE_VOCABULARY = 65536 };

static size_t chunk_rows(size_t rows, size_t outputs)
{
	return numbers_min(rows, outputs > LARGE_VOCABULARY ? MOST_ROWS / 2 : MOST_ROWS);
}

static int plan_head(const void *params, const struct shape *input, const struct model_env *env,
		     struct layer_plan *plan, struct error *err)
{
	const struct head_params *head = params;
	size_t positions = input->dim[0], width = input->dim[1];

	if (env->classes < 2 || env->labels != positions)
		return error_set(err, "a language model needs a target token for each position; "
				      "use data of format 'text', 'tokens' or 'chat'");
	if (head->outputs < env->classes)
		return error_set(err, "the model has %zu outputs, but the data has %zu tokens",
				 head->outputs, env->classes);
	plan->output = (struct shape){ .dim = { positions, head->outputs }, .rank = 2 };
	plan->tensor[0] = projection_weight("weight", head->outputs, width, head->deviation);
	plan->tensors = 1;
	plan->tied = head->tie;
	plan->temp_bytes = chunk_rows(env->max_batch * positions, head->outputs) *
			   (head->outputs + width) * sizeof(float);
	plan->flops = 2.0 * (double)(positions * width * head->outputs);
	return 0;
}

static void project(const struct projection *product, const float *x, float *logits)
{
	const struct layer_call *call = product->call;
	size_t width = call->input->dim[1];

	projection_forward(*product, x, logits);
	for (size_t i = 0; i < call->plan->token_count; i++)
		cpu_gemm(&(struct cpu_gemm){ .tb = true,
					     .m = product->rows,
					     .n = 1,
					     .k = width,
					     .a = x,
					     .b = call->weight[TOKEN_ROWS] + i * width,
					     .c = logits + call->plan->tokens[i],
					     .ldc = call->output->dim[1] });
}

/* Replaces x with its gradient. The columns of tokens with trainable rows move out of dlogits, so
 * that their frozen rows have no effect. */
static void project_back(const struct projection *product, float *x, float *dlogits)
{
	const struct layer_call *call = product->call;
	size_t count = call->plan->token_count, width = call->input->dim[1], rows = product->rows;
	float *columns = (float *)(void *)((char *)call->temp + call->plan->adapter_temp);

	for (size_t i = 0; i < rows * count; i++) {
		float *at =
			dlogits + i / count * call->output->dim[1] + call->plan->tokens[i % count];

		columns[i] = *at;
		*at = 0;
	}
	if (count)
		cpu_gemm(
			&(struct cpu_gemm){ .ta = true,
					    .m = count,
					    .n = width,
					    .k = rows,
					    .a = columns,
					    .b = x,
					    .beta = product->accumulate || call->accumulate ? 1 : 0,
					    .c = call->grad[TOKEN_ROWS] });
	projection_backward(*product, x, dlogits, x);
	if (count)
		cpu_gemm(&(struct cpu_gemm){ .m = rows,
					     .n = width,
					     .k = count,
					     .a = columns,
					     .b = call->weight[TOKEN_ROWS],
					     .beta = 1,
					     .c = x });
}

/* Computes the logits of each sample's last position only. */
static void head_forward(const struct layer_call *call)
{
	size_t width = call->input->dim[1], outputs = call->output->dim[1];
	const struct projection last = { .call = call, .bias = PROJECTION_NO_BIAS, .rows = 1 };

	for (size_t i = 0; i < call->batch; i++)
		project(&last, call->in + (i + 1) * call->inputs - width, call->out + i * outputs);
}

struct chunk {
	size_t capacity, width;
	size_t next; /* first row of the batch that no chunk has covered */
	size_t row[MOST_ROWS];
	float targets[MOST_ROWS];
	float *x; /* [capacity][width] inputs, then their gradients */
};

/* Fills the chunk with the next rows that have targets, and returns their number. */
static size_t gather_chunk(struct chunk *chunk, const float *in, const struct loss_call *loss)
{
	size_t count = 0, width = chunk->width;

	for (; chunk->next < loss->rows && count < chunk->capacity; chunk->next++) {
		if (loss->targets[chunk->next] == BATCH_IGNORED)
			continue;
		memcpy(chunk->x + count * width, in + chunk->next * width, width * sizeof(*in));
		chunk->targets[count] = loss->targets[chunk->next];
		chunk->row[count++] = chunk->next;
	}
	return count;
}

static void head_evaluate(const struct layer_call *call, const struct loss_call *loss,
			  struct score *score)
{
	size_t width = call->input->dim[1], outputs = loss->outputs;
	struct chunk chunk = { .capacity = chunk_rows(loss->rows, outputs), .width = width };
	struct projection product = { .call = call, .bias = PROJECTION_NO_BIAS };
	float *logits = call->temp;
	struct loss_call part = { .logits = logits,
				  .targets = chunk.targets,
				  .outputs = outputs,
				  .scale = loss->scale,
				  .dlogits = call->din ? logits : NULL,
				  .pool = call->pool };

	chunk.x = logits + chunk.capacity * outputs;
	if (call->din)
		memset(call->din, 0, loss->rows * width * sizeof(*call->din));
	while ((product.rows = part.rows = gather_chunk(&chunk, call->in, loss)) > 0) {
		project(&product, chunk.x, logits);
		loss_softmax_cross_entropy.evaluate(&part, score);
		if (!call->din)
			continue;
		project_back(&product, chunk.x, logits);
		product.accumulate = true;
		for (size_t i = 0; i < part.rows; i++)
			memcpy(call->din + chunk.row[i] * width, chunk.x + i * width,
			       width * sizeof(*call->din));
	}
	for (size_t i = 0; i < call->plan->tensors; i++)
		if (call->din && call->grad[i] && !call->accumulate &&
		    !product.accumulate) /* no targets */
			memset(call->grad[i], 0,
			       shape_count(&call->plan->tensor[i].shape) * sizeof(float));
}

const struct layer layer_head = {
	.entry = { .name = "lm_head",
		   .summary = "output layer of a language model, with its loss",
		   .params_size = sizeof(struct head_params) },
	.reads_in = true,
	.accumulates = true,
	.plan = plan_head,
	.forward = head_forward,
	.evaluate = head_evaluate,
};

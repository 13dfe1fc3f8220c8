/* Chains the stages of a pipeline in one thread, and compares them with the whole model. */
#ifndef DSTRAIN_TESTS_SUPPORT_STAGES_H
#define DSTRAIN_TESTS_SUPPORT_STAGES_H

#include "runtime/model/node.h"
#include "tests/support/lora.h"

enum { SAMPLES = 7, MICRO_BATCH = 2, MICRO_BATCHES = 4, IN_FLIGHT = 3, MOST_STAGES = 4 };

static const char *const dropout_gpt[] = { "gpt",   "layers", "3",	 "width", "24",
					   "heads", "2",      "dropout", "0.2",	  NULL };
static const char *const tied_llama[] = { "llama", "layers",   "3", "width",	 "32", "heads",
					  "4",	   "kv_heads", "2", "mlp_width", "40", NULL };
static const char *const untied_llama[] = { "llama", "layers", "3",  "width", "18",  "heads",
					    "3",     "tie",    "no", "bias",  "qkv", NULL };

struct chain {
	struct bench stage[MOST_STAGES];
	size_t stages;
	size_t left[MOST_STAGES]; /* gradients that are not ready */
	struct batch micro[MICRO_BATCHES];
	float *message[MICRO_BATCHES];
	struct score score;
};

/* With `masked`, the samples of the first micro-batch are short and the second has no targets. */
static inline struct batch make_batch(bool masked, bool training)
{
	static const size_t lengths[SAMPLES] = { 3, 5, 0, 0, POSITIONS, 2, 11 };
	static float x[SAMPLES * POSITIONS], targets[SAMPLES * POSITIONS];

	for (size_t i = 0; i < SAMPLES * POSITIONS; i++) {
		bool ignored = masked && i % POSITIONS >= lengths[i / POSITIONS];

		x[i] = (float)(i * i % WORDS);
		targets[i] = ignored ? BATCH_IGNORED : (float)(i * 5 % WORDS);
	}
	return (struct batch){ .x = x,
			       .targets = targets,
			       .count = SAMPLES,
			       .first = 2,
			       .total = SAMPLES + 2,
			       .step = 4,
			       .training = training };
}

/* Moves the initial weights, so that no adapter is zero, and makes the gradient undefined. */
static inline void bench_perturbed(struct bench *b, struct trial trial)
{
	bench_init(b, trial);
	for (size_t i = 0; i < b->model->tensor_count; i++) {
		const struct tensor *tensor = &b->model->tensors[i];

		for (size_t j = 0; j < tensor->count; j++) {
			b->weight[tensor->offset + j] += base_value(tensor->name, j) / 2;
			b->grad[tensor->offset + j] = NAN;
		}
	}
}

/* Later stages get no data. */
static inline struct stage_call call_of(struct chain *c, size_t stage, size_t m,
					struct batch *batch)
{
	*batch = c->micro[m];
	if (stage > 0) {
		batch->length = model_batch_length(c->stage[0].model, batch);
		batch->x = batch->targets = NULL;
	}
	return (struct stage_call){ .weight = c->stage[stage].weight,
				    .batch = batch,
				    .slot = m % IN_FLIGHT,
				    .grad = c->stage[stage].grad,
				    .ready = count_ready,
				    .arg = &c->left[stage] };
}

static inline void chain_forward(struct chain *c, size_t m)
{
	struct batch batch;
	struct stage_call call = call_of(c, 0, m, &batch);
	struct score score;

	stage_front(c->stage[0].model, &call, c->message[m]);
	for (size_t s = 1; s < c->stages; s++) {
		call = call_of(c, s, m, &batch);
		stage_forward(c->stage[s].model, &call, c->message[m], c->message[m]);
	}
	call = call_of(c, 0, m, &batch);
	stage_back(c->stage[0].model, &call, c->message[m], c->message[m], &score);
	score_add(&c->score, &score);
}

static inline void chain_backward(struct chain *c, size_t m)
{
	struct batch batch;
	struct stage_call call;

	for (size_t s = c->stages; s-- > 0;) {
		struct model *model = c->stage[s].model;

		assert_true(stage_receives_gradient(model) ==
			    stage_sends_gradient(c->stage[(s + 1) % c->stages].model));
		call = call_of(c, s, m, &batch);
		if (s > 0)
			stage_backward(model, &call, c->message[m], c->message[m]);
		else
			stage_front_backward(model, &call, c->message[m]);
	}
}

/* The head runs IN_FLIGHT times before the embedding's first backward pass. */
static inline void chain_run(struct chain *c, const struct batch *batch)
{
	const struct model *first = c->stage[0].model;
	struct batch micro = { 0 };

	c->score = (struct score){ 0 };
	for (size_t m = 0; model_micro_batch(first, batch, &micro); m++) {
		c->micro[m] = micro;
		c->message[m] = xcalloc(micro.count * model_batch_length(first, &micro),
					stage_width(first) * sizeof(float));
	}
	for (size_t m = 0; m < MICRO_BATCHES + IN_FLIGHT; m++) {
		if (m >= IN_FLIGHT && batch->training)
			chain_backward(c, m - IN_FLIGHT);
		if (m < MICRO_BATCHES)
			chain_forward(c, m);
	}
	for (size_t m = 0; m < MICRO_BATCHES; m++)
		free(c->message[m]);
}

static inline struct score whole_run(struct bench *b, const struct batch *batch)
{
	struct batch micro = { 0 };
	struct score sum = { 0 }, score;
	size_t left = b->count;

	while (model_micro_batch(b->model, batch, &micro)) {
		model_forward(b->model, b->weight, &micro, &score);
		if (batch->training)
			model_backward(b->model, b->weight, &micro, b->grad, count_ready, &left);
		score_add(&sum, &score);
	}
	return sum;
}

/* Returns the number of parameters that were compared. */
static inline size_t compare_tensors(const struct bench *stage, const struct bench *whole,
				     double tolerance)
{
	for (size_t i = 0; i < stage->model->tensor_count; i++) {
		const struct tensor *own = &stage->model->tensors[i];
		const struct tensor *wanted = &whole->model->tensors[own->number];
		double error = 0, norm = 1e-6; /* a key bias has only rounding errors */

		assert_string_equal(own->name, wanted->name);
		assert_true(own->hidden == wanted->hidden);
		assert_memory_equal(stage->weight + own->offset, whole->weight + wanted->offset,
				    wanted->count * sizeof(float));
		for (size_t j = 0; j < own->count; j++) {
			double expected = whole->grad[wanted->offset + j];

			error += pow(stage->grad[own->offset + j] - expected, 2);
			norm += pow(expected, 2);
		}
		if (!(sqrt(error / norm) <= tolerance))
			fail_msg("the gradient of '%s' differs by %g", own->name,
				 sqrt(error / norm));
	}
	return stage->count;
}

/* Evaluates and then trains one batch. The whole model runs on the CPU, without recomputation. */
static inline void compare_stages(struct trial trial, double tolerance)
{
	struct chain c = { .stages = trial.part.stages };
	struct trial plain = trial;
	struct bench whole;
	size_t compared = 0;

	plain.part = (struct model_part){ 0 };
	plain.gpu = NULL;
	plain.recompute = false;
	plain.micro_batch = trial.micro_batch = MICRO_BATCH;
	trial.part.in_flight = IN_FLIGHT;
	bench_perturbed(&whole, plain);
	for (size_t s = 0; s < c.stages; s++) {
		trial.part.stage = s;
		bench_perturbed(&c.stage[s], trial);
		c.left[s] = c.stage[s].count;
	}
	for (int training = 0; training < (trial.forward_only ? 1 : 2); training++) {
		struct batch batch = make_batch(trial.masked, training);
		struct score wanted = whole_run(&whole, &batch);

		chain_run(&c, &batch);
		assert_int_equal(c.score.count, wanted.count);
		assert_true(fabs(c.score.loss_sum / wanted.loss_sum - 1) <= tolerance);
	}
	for (size_t s = 0; s < c.stages; s++) {
		struct error err;

		assert_int_equal(model_check(c.stage[s].model, &err), 0);
		if (!trial.forward_only)
			compared += compare_tensors(&c.stage[s], &whole, tolerance) - c.left[s];
		bench_release(&c.stage[s]);
	}
	assert_int_equal(compared, trial.forward_only ? 0 : whole.count);
	bench_release(&whole);
}

#endif

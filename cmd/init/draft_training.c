/* Choice of model, batch, epochs and optimizer, from the shape and number of the samples alone. */
#include <math.h>

#include "cmd/init/draft.h"
#include "lib/base/json.h"
#include "runtime/data/core/data.h"

/* The largest power of two up to `most` and to a share of the samples, but at least 16, or what
 * there is. */
static size_t choose_batch(const struct dataset *train, double share, size_t most)
{
	size_t batch = 16;

	while (batch > train->count)
		batch /= 2;
	while (2 * batch <= most && 2 * (double)batch <= share * (double)train->count)
		batch *= 2;
	return batch;
}

static void train_language(struct draft *draft, const struct dataset *train)
{
	struct buf *out = &draft->rest;
	size_t steps = train->count / 16 > 2000 ? 2000 : 1000;

	draft_add(out, "a small transformer",
		  "model: {preset: gpt, layers: 2, width: 64, heads: 4}");
	draft_add(out, NULL, "train:");
	draft_add(out, "more steps give better text", "  steps: %zu", steps);
	draft_add(out, "global batch size, split across ranks", "  batch: %zu",
		  choose_batch(train, 0, 16));
	draft_add(out, NULL, "  clip: 1");
	draft_add(out, NULL, "  optimizer: {name: adamw, lr: 2e-3, weight_decay: 0.1}");
	draft_add(out, NULL, "  schedule: {name: cosine, warmup: 50}");
}

/* Halves the image until its side is at most 4. Batch normalisation lets the network learn from
 * pale or unevenly lit images. */
static void add_convolutions(struct buf *out, size_t side)
{
	for (size_t block = 0; side > 4; block++, side /= 2) {
		bool strided = block == 0 && side > 40;

		draft_add(out, NULL, "    - {layer: conv2d, channels: %d, %s}",
			  block < 2 ? 16 << block : 64,
			  strided ? "kernel: 5, stride: 2, padding: 2" : "padding: 1");
		draft_add(out, NULL, "    - batch_norm\n    - relu\n    - max_pool2d");
		side = strided ? (side + 1) / 2 : side;
	}
}

static void train_images(struct draft *draft, const struct dataset *train)
{
	struct buf *out = &draft->rest;
	const size_t *dim = train->shape.dim;
	double samples = (double)train->count;
	double epochs = ceil(fmax(fmin(250000 / samples, 20), fmin(6000 / samples, 100)));

	draft_add(out, "a small CNN; `model: resnet20` is slower", "model:");
	draft_add(out, NULL, "  layers:");
	add_convolutions(out, dim[1] < dim[2] ? dim[1] : dim[2]);
	draft_add(out, NULL, "    - {layer: dropout, rate: 0.25}\n    - linear");
	draft_add(out, NULL, "train:");
	draft_add(out, "passes over the training data", "  epochs: %.0f", epochs);
	draft_add(out, "epochs between evaluations", "  eval_every: %.0f", ceil(epochs / 10));
	draft_add(out, "global batch size, split across ranks", "  batch: %zu",
		  choose_batch(train, 0.01, 128));
	draft_add(out, NULL, "  optimizer: {name: adamw, lr: 0.003, weight_decay: 0.1}");
	draft_add(out, NULL, "  schedule: {name: cosine, warmup: 30}");
}

/* Gives few samples enough steps, and millions of samples only a few passes. */
static double choose_epochs(double samples, double batch)
{
	double epochs = fmin(fmax(3000 * batch / samples, 10), 40);

	epochs = fmin(epochs, fmax(1e7 / samples, 2));
	return ceil(fmax(epochs, 400 * batch / samples));
}

static void add_best(struct draft *draft, const struct dataset *train)
{
	if (!draft->untested)
		draft_add(&draft->rest, "keep the model with the best validation score",
			  "checkpoint: {best: %s}", train->classes ? "accuracy" : "r2");
}

/* On words alone, a linear model is as accurate as an MLP, and far smaller. Both overfit soon. */
static void train_text(struct draft *draft, const struct dataset *train)
{
	struct buf *out = &draft->rest;
	bool mixed = json_get(json_at(json_get(train->schema, "inputs"), 0), "column");
	size_t batch = choose_batch(train, 0.02, train->count < 500000 ? 256 : 2048);

	if (mixed)
		draft_add(out, "hidden: [] is linear",
			  "model: {preset: mlp, hidden: [32], dropout: 0.2}");
	else
		draft_add(out, "a linear model", "model: {preset: mlp, hidden: []}");
	draft_add(out, NULL, "train:");
	draft_add(out, "passes over the training data", "  epochs: %.0f",
		  ceil(choose_epochs((double)train->count, (double)batch) / 2));
	/* The accuracy on a few samples can be level for dozens of steps while the loss falls. */
	if (!draft->untested)
		draft_add(out, "stop after this many epochs without progress", "  patience: %.0f",
			  ceil(fmax(5, 100 * (double)batch / (double)train->count)));
	draft_add(out, "global batch size, split across ranks", "  batch: %zu", batch);
	draft_add(out, NULL, "  optimizer: {name: adamw, lr: %s}",
		  mixed ? "0.005, weight_decay: 0.1" : "0.03, weight_decay: 0");
	draft_add(out, NULL, "  schedule: {name: cosine}");
	add_best(draft, train);
}

/* On tables of UCI's collection, with 100 to 50000 samples, this is at most two points worse than a
 * linear model, and often far better (tests/bench/tables). */
static void train_table(struct draft *draft, const struct dataset *train)
{
	struct buf *out = &draft->rest;
	size_t batch = train->count < 500000 ? choose_batch(train, 0.02, 256)
					     : choose_batch(train, 0.001, 2048);
	double epochs = choose_epochs((double)train->count, (double)batch);
	/* With many inputs, such as one-hot IDs, the model overfits within a few epochs. */
	bool wide = train->count >= 1000 && 10 * shape_count(&train->shape) > train->count;

	draft_add(out, "hidden: [] is linear", "model: {preset: mlp, hidden: [%d]%s}",
		  train->count < 2000 ? 32 : 64, train->count < 10000 ? ", dropout: 0.2" : "");
	draft_add(out, NULL, "train:");
	draft_add(out, "passes over the training data", "  epochs: %.0f", epochs);
	draft_add(out, "epochs between evaluations", "  eval_every: %.0f",
		  wide ? 1 : ceil(epochs / 10));
	draft_add(out, "global batch size, split across ranks", "  batch: %zu", batch);
	draft_add(out, NULL, "  optimizer: {name: adamw, lr: 0.005, weight_decay: 0.1}");
	draft_add(out, NULL, "  schedule: {name: cosine}");
	add_best(draft, train);
}

void draft_training(struct draft *draft, const struct dataset *train)
{
	if (train->vocabulary)
		train_language(draft, train);
	else if (train->shape.rank == 3 && train->shape.dim[1] >= 16 && train->shape.dim[2] >= 16)
		train_images(draft, train);
	else if (json_get(train->schema, "texts"))
		train_text(draft, train);
	else
		train_table(draft, train);
	draft_add(&draft->rest, "exact; on a slow network, run with --auto", "sync: bsp");
}

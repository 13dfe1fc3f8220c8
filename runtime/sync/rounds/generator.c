/* The forward pass, the backward pass and the optimizer of fedgen's generator. */
#include "runtime/sync/rounds/generator.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/device/rng.h"

enum { NOISE = 32 };			  /* dimensions of e */
enum { LABELS, NORMALS, INITIAL, DRAWS }; /* random streams */

#define BETA1 0.9
#define BETA2 0.999

/* Offsets of a linear layer's W[outputs][inputs] and b[outputs] in a block of parameters. */
struct dense {
	size_t inputs, outputs, offset;
	bool bias;
};

struct generator {
	struct generator_params params;
	uint64_t seed;
	struct dense first, second, head;
	size_t count; /* parameters */

	/* The checkpointed state is one block that starts at `weight`. */
	float *weight, *mean, *square; /* [count] the parameters and Adam's moments */
	float *prior;		       /* [classes] label counts of the last round's clients */
	float *decayed;		       /* [2] 1 - beta^t of both moments; 0: not yet trained */

	float *grad;			    /* [count] */
	size_t *labels;			    /* [batch] */
	float *input, *hidden, *z, *logits; /* [batch][...] */
	float *dhidden, *dz;
};

static size_t dense_end(const struct dense *layer)
{
	return layer->offset + layer->outputs * (layer->inputs + layer->bias);
}

static size_t state_floats(const struct generator *g)
{
	return 3 * g->count + g->head.outputs + 2;
}

struct generator *generator_new(const struct generator_params *params, const struct sync_env *env)
{
	const struct sync_head *head = &env->head;
	struct generator *g = sync_own(env, xcalloc(1, sizeof(*g)));
	size_t batch = params->batch;

	g->params = *params;
	g->seed = env->seed;
	g->first = (struct dense){ NOISE + head->classes, params->hidden, 0, true };
	g->second = (struct dense){ params->hidden, head->features, dense_end(&g->first), true };
	g->head = (struct dense){ head->features, head->classes, 0, head->bias };
	g->count = dense_end(&g->second);
	g->weight = sync_own(env, xcalloc(state_floats(g), sizeof(float)));
	g->mean = g->weight + g->count;
	g->square = g->mean + g->count;
	g->prior = g->square + g->count;
	g->decayed = g->prior + head->classes;
	g->grad = sync_own(env, xcalloc(g->count, sizeof(float)));
	g->labels = sync_own(env, xcalloc(batch, sizeof(*g->labels)));
	g->input = sync_own(env, xcalloc(batch * g->first.inputs, sizeof(float)));
	g->hidden = sync_own(env, xcalloc(batch * params->hidden, sizeof(float)));
	g->dhidden = sync_own(env, xcalloc(batch * params->hidden, sizeof(float)));
	g->z = sync_own(env, xcalloc(batch * head->features, sizeof(float)));
	g->dz = sync_own(env, xcalloc(batch * head->features, sizeof(float)));
	g->logits = sync_own(env, xcalloc(batch * head->classes, sizeof(float)));
	return g;
}

static void dense_init(const struct generator *g, const struct dense *layer)
{
	struct rng rng = rng_make(g->seed, RNG_GENERATOR, INITIAL, 0);
	double bound = 1 / sqrt((double)layer->inputs);

	for (size_t i = layer->offset; i < dense_end(layer); i++)
		g->weight[i] = (float)(bound * (2 * rng_uniform(&rng, i) - 1));
}

static void dense_forward(const struct generator *g, const struct dense *layer, const float *block,
			  const float *in, float *out)
{
	const float *w = block + layer->offset;

	cpu_gemm(
		&(struct cpu_gemm){ .tb = true,
				    .relu = layer == &g->first,
				    .m = g->params.batch,
				    .n = layer->outputs,
				    .k = layer->inputs,
				    .a = in,
				    .b = w,
				    .bias = layer->bias ? w + layer->outputs * layer->inputs : NULL,
				    .c = out });
}

/* Writes the gradient of the layer's parameters to their place in `block`. */
static void dense_gradient(const struct generator *g, const struct dense *layer, const float *in,
			   const float *dout, float *block)
{
	float *w = block + layer->offset, *b = w + layer->outputs * layer->inputs;

	cpu_gemm(&(struct cpu_gemm){ .ta = true,
				     .m = layer->outputs,
				     .n = layer->inputs,
				     .k = g->params.batch,
				     .a = dout,
				     .b = in,
				     .c = w });
	if (!layer->bias)
		return;
	memset(b, 0, layer->outputs * sizeof(*b));
	for (size_t i = 0; i < g->params.batch; i++)
		cpu_add(b, dout + i * layer->outputs, layer->outputs);
}

/* Adds the gradient of the layer's input to `din`. */
static void dense_backward(const struct generator *g, const struct dense *layer, const float *block,
			   const float *dout, float *din)
{
	cpu_gemm(&(struct cpu_gemm){ .m = g->params.batch,
				     .n = layer->inputs,
				     .k = layer->outputs,
				     .a = dout,
				     .b = block + layer->offset,
				     .beta = 1,
				     .c = din });
}

/* False before the first round, and if no client has disclosed a count. */
static bool has_labels(const struct generator *g)
{
	return cpu_sum_squares(g->prior, g->head.outputs) > 0;
}

static size_t draw_label(const struct generator *g, double uniform)
{
	double total = 0, sum = 0;
	size_t label = 0;

	for (size_t c = 0; c < g->head.outputs; c++)
		total += (double)g->prior[c];
	while (label + 1 < g->head.outputs && (sum += (double)g->prior[label]) <= uniform * total)
		label++;
	return label;
}

/* Draws batch `number` of a stream, and computes its features. */
static void generate_features(struct generator *g, uint64_t stream, uint64_t number)
{
	struct rng labels = rng_make(g->seed, RNG_GENERATOR, stream * DRAWS + LABELS, number);
	struct rng normals = rng_make(g->seed, RNG_GENERATOR, stream * DRAWS + NORMALS, number);

	memset(g->input, 0, g->params.batch * g->first.inputs * sizeof(*g->input));
	for (size_t i = 0; i < g->params.batch; i++) {
		float *row = g->input + i * g->first.inputs;

		g->labels[i] = draw_label(g, rng_uniform(&labels, i));
		rng_add_normals(&normals, i * NOISE, 1, row, NOISE);
		row[NOISE + g->labels[i]] = 1;
	}
	dense_forward(g, &g->first, g->weight, g->input, g->hidden);
	dense_forward(g, &g->second, g->weight, g->hidden, g->z);
}

/* Leaves in g->logits the gradient of a head's mean cross entropy, times `factor`. With `counts`,
 * each sample is weighted by this client's fraction of its label. */
static void classify_features(struct generator *g, const float *head, const float *counts,
			      double factor)
{
	size_t classes = g->head.outputs;

	dense_forward(g, &g->head, head, g->z, g->logits);
	for (size_t i = 0; i < g->params.batch; i++) {
		float *row = g->logits + i * classes, most = row[0], sum = 0;
		size_t label = g->labels[i];
		float scale = (float)(factor / (double)g->params.batch);

		if (counts)
			scale *= counts[label] / g->prior[label];
		for (size_t c = 1; c < classes; c++)
			most = fmaxf(most, row[c]);
		for (size_t c = 0; c < classes; c++)
			sum += row[c] = expf(row[c] - most);
		for (size_t c = 0; c < classes; c++)
			row[c] = scale * (row[c] / sum - (float)(c == label));
	}
}

static float noise_distance(const struct generator *g, size_t i, size_t j)
{
	const float *a = g->input + i * g->first.inputs, *b = g->input + j * g->first.inputs;
	float sum = 0;

	for (size_t k = 0; k < NOISE; k++)
		sum += (a[k] - b[k]) * (a[k] - b[k]);
	return sum / NOISE;
}

/* Sets g->dz to the gradient of the diversity loss. */
static void diversify_features(struct generator *g)
{
	size_t batch = g->params.batch, features = g->head.inputs;
	double per_pair = 2 / (double)(batch * batch * features), spread = 0;

	memset(g->dz, 0, batch * features * sizeof(*g->dz));
	for (size_t i = 0; i < batch; i++) {
		for (size_t j = 0; j < i; j++) {
			float distance = noise_distance(g, i, j);

			for (size_t a = i * features, b = j * features; a < (i + 1) * features;
			     a++, b++) {
				float slope = copysignf(distance, g->z[a] - g->z[b]);

				g->dz[a] += slope;
				g->dz[b] -= slope;
			}
		}
	}
	for (size_t i = 0; i < batch * features; i++) /* a sum of |x| is its gradient times x */
		spread += (double)g->dz[i] * (double)g->z[i];
	cpu_scale(g->dz, (float)(-per_pair * exp(-per_pair * spread)), batch * features);
}

static void adam_update(struct generator *g)
{
	g->decayed[0] = (float)(BETA1 * (double)g->decayed[0] + 1 - BETA1);
	g->decayed[1] = (float)(BETA2 * (double)g->decayed[1] + 1 - BETA2);
	for (size_t i = 0; i < g->count; i++) {
		g->mean[i] += (float)(1 - BETA1) * (g->grad[i] - g->mean[i]);
		g->square[i] += (float)(1 - BETA2) * (g->grad[i] * g->grad[i] - g->square[i]);
		g->weight[i] -= (float)g->params.lr * g->mean[i] / g->decayed[0] /
				(sqrtf(g->square[i] / g->decayed[1]) + 1e-8f);
	}
}

/* Backpropagates g->dz to g->grad. */
static void backpropagate(struct generator *g)
{
	size_t units = g->params.batch * g->params.hidden;

	dense_gradient(g, &g->second, g->hidden, g->dz, g->grad);
	memset(g->dhidden, 0, units * sizeof(*g->dhidden));
	dense_backward(g, &g->second, g->weight, g->dz, g->dhidden);
	for (size_t i = 0; i < units; i++)
		g->dhidden[i] = g->hidden[i] > 0 ? g->dhidden[i] : 0;
	dense_gradient(g, &g->first, g->input, g->dhidden, g->grad);
}

void generator_train(struct generator *g, size_t step, const float *clients, size_t count)
{
	size_t classes = g->head.outputs, floats = dense_end(&g->head), record = floats + classes;

	memset(g->prior, 0, classes * sizeof(*g->prior));
	for (size_t k = 0; k < count; k++)
		cpu_add(g->prior, clients + k * record + floats, classes);
	if (!has_labels(g))
		return;
	if (g->decayed[0] == 0) {
		dense_init(g, &g->first);
		dense_init(g, &g->second);
	}
	for (size_t t = 0; t < g->params.steps; t++) {
		generate_features(g, 0, step * g->params.steps + t);
		diversify_features(g);
		for (const float *head = clients; head < clients + count * record; head += record) {
			classify_features(g, head, head + floats, 1);
			dense_backward(g, &g->head, head, g->logits, g->dz);
		}
		backpropagate(g);
		adam_update(g);
	}
}

void generator_gradient(struct generator *g, uint64_t stream, size_t step, double factor,
			const float *head, float *grad)
{
	if (!has_labels(g)) {
		memset(grad, 0, dense_end(&g->head) * sizeof(*grad));
		return;
	}
	generate_features(g, stream, step);
	classify_features(g, head, NULL, factor);
	dense_gradient(g, &g->head, g->z, g->logits, grad);
}

struct state_array generator_state(struct generator *g)
{
	return (struct state_array){ "generator", g->weight, state_floats(g) };
}

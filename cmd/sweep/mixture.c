/*
 * Fits mixture weights by the proximal Newton method (Lee, Sun and Saunders, SIAM J. Optim. 2014).
 * The members' outputs are highly correlated, so a first-order method would need many passes over
 * the data.
 */
#include "cmd/sweep/mixture.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"

enum { NEWTON_STEPS = 100, HALVINGS = 60, SWEEPS = 100000 };
#define TOLERANCE 1e-12

/* Derivatives of the mean loss with respect to the weights. */
struct derivatives {
	double gradient[MIXTURE_MEMBERS];
	double hessian[MIXTURE_MEMBERS][MIXTURE_MEMBERS];
};

/* Returns the cross-entropy and replaces the logits with probabilities. A single logit is that of
 * class 1, and class 0 has the logit 0. */
static double cross_entropy(double *z, size_t width, size_t target)
{
	double largest = width == 1 ? 0 : z[0],
	       own = width == 1 ? z[0] * (double)target : z[target];
	double sum;

	for (size_t c = 0; c < width; c++)
		largest = fmax(largest, z[c]);
	sum = width == 1 ? exp(-largest) : 0;
	for (size_t c = 0; c < width; c++)
		sum += z[c] = exp(z[c] - largest);
	for (size_t c = 0; c < width; c++)
		z[c] /= sum;
	return log(sum) + largest - own;
}

/* Adds the derivatives of sample i, given its prediction or probabilities p. With respect to the
 * logits, cross-entropy has the gradient p - y and the Hessian diag(p) - p p^T. */
static void add_sample(struct derivatives *to, const struct mixture *mixture,
		       const struct mixture_data *data, size_t i, const double *p, double share)
{
	size_t width = data->width;
	double mean[MIXTURE_MEMBERS] = { 0 }, target = data->targets[i];

	for (size_t j = 0; j < mixture->count; j++) {
		const float *h = mixture->outputs[j] + i * width;

		for (size_t c = 0; c < width; c++)
			mean[j] += p[c] * h[c];
		to->gradient[j] += share * (data->regression ? 2 : 1) *
				   (mean[j] - (width == 1 ? target * h[0] : h[(size_t)target]));
		for (size_t k = 0; k <= j; k++) {
			const float *other = mixture->outputs[k] + i * width;
			double sum = data->regression ? 0 : -mean[j] * mean[k];

			for (size_t c = 0; c < width; c++)
				sum += (data->regression ? 2 : p[c]) * h[c] * other[c];
			to->hessian[k][j] = to->hessian[j][k] += share * sum;
		}
	}
}

static double sample_weight(const struct mixture_data *data, size_t i)
{
	return data->class_weights ? data->class_weights[(size_t)data->targets[i]] : 1;
}

/* Sets the loss and the objective. */
static void measure(struct mixture *mixture, const struct mixture_data *data,
		    struct derivatives *derivatives)
{
	double *z = xcalloc(data->width, sizeof(*z)), total = 0;

	memset(derivatives, 0, sizeof(*derivatives));
	mixture->loss = 0;
	for (size_t i = 0; i < data->samples; i++)
		total += sample_weight(data, i);
	for (size_t i = 0; i < data->samples; i++) {
		double share = sample_weight(data, i) / total, target = data->targets[i];

		memset(z, 0, data->width * sizeof(*z));
		for (size_t j = 0; j < mixture->count; j++)
			for (size_t c = 0; c < data->width; c++)
				z[c] += mixture->weight[j] *
					mixture->outputs[j][i * data->width + c];
		mixture->loss +=
			share * (data->regression ? (z[0] - target) * (z[0] - target)
						  : cross_entropy(z, data->width, (size_t)target));
		add_sample(derivatives, mixture, data, i, z, share);
	}
	mixture->objective = mixture->loss;
	for (size_t j = 0; j < mixture->count; j++)
		mixture->objective += mixture->penalty[j] * fabs(mixture->weight[j]);
	free(z);
}

/* Minimises the penalty plus the quadratic approximation of the loss by coordinate descent. */
static void find_step(double *step, const struct mixture *mixture, const struct derivatives *at)
{
	double gain = INFINITY;

	for (size_t sweep = 0; sweep < SWEEPS && gain > TOLERANCE * TOLERANCE; sweep++) {
		gain = 0;
		for (size_t j = 0; j < mixture->count; j++) {
			double curvature = fmax(at->hessian[j][j], TOLERANCE);
			double slope = at->gradient[j], old = mixture->weight[j] + step[j], next;

			for (size_t k = 0; k < mixture->count; k++)
				slope += at->hessian[j][k] * step[k];
			next = old - slope / curvature;
			next = copysign(fmax(fabs(next) - mixture->penalty[j] / curvature, 0),
					next);
			step[j] = next - mixture->weight[j];
			gain += curvature * (next - old) * (next - old);
		}
	}
}

/* Halves the step until the objective does not rise. Returns false after convergence. */
static bool take_step(struct mixture *mixture, const struct mixture_data *data,
		      struct derivatives *derivatives)
{
	double step[MIXTURE_MEMBERS] = { 0 };
	struct mixture trial = *mixture;

	find_step(step, mixture, derivatives);
	for (int halvings = 0; halvings < HALVINGS; halvings++) {
		double gain;

		for (size_t j = 0; j < mixture->count; j++)
			trial.weight[j] = mixture->weight[j] + ldexp(step[j], -halvings);
		measure(&trial, data, derivatives);
		gain = mixture->objective - trial.objective;
		if (gain >= -TOLERANCE) {
			*mixture = trial;
			return gain > TOLERANCE;
		}
	}
	return false;
}

void mixture_fit(struct mixture *mixture, const struct mixture_data *data)
{
	SCOPED_FREE struct derivatives *derivatives = xcalloc(1, sizeof(*derivatives));

	measure(mixture, data, derivatives);
	for (size_t i = 0; i < NEWTON_STEPS && take_step(mixture, data, derivatives); i++)
		continue;
}

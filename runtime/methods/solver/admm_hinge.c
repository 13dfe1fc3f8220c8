/*
 * Solves the local problem of the hinge loss by dual coordinate ascent: Hsieh et al., "A dual
 * coordinate descent method for large-scale linear SVM", ICML 2008.
 *
 * A sample's loss is the largest of its classes' margins. Its dual variables are a distribution
 * over these classes, stored as the derivative of the loss with respect to each output.
 */
#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/device/rng.h"
#include "runtime/methods/solver/admm.h"

struct ascent {
	struct objective *objective;
	float *x, *duals;
	float *yield; /* the change of each weight per unit of a sample's gradient */
};

/* Changes the weights for a change of the dual variable of one output. */
static void shift_weights(const struct ascent *ascent, size_t sample, size_t output, float change)
{
	const struct model_traits *traits = &ascent->objective->traits;
	const struct sparse_row *row = &ascent->objective->rows[sample];
	size_t first = output * traits->inputs, bias = traits->outputs * traits->inputs + output;

	if (change == 0)
		return;
	for (size_t k = 0; k < row->count; k++)
		ascent->x[first + row->index[k]] -=
			change * row->value[k] * ascent->yield[first + row->index[k]];
	if (traits->bias)
		ascent->x[bias] -= change * ascent->yield[bias];
}

/* The decrease of an output per unit of its dual variable. */
static double response(const struct ascent *ascent, size_t sample, size_t output)
{
	const struct model_traits *traits = &ascent->objective->traits;
	const struct sparse_row *row = &ascent->objective->rows[sample];
	const float *yield = ascent->yield + output * traits->inputs;
	double sum = traits->bias ? ascent->yield[traits->outputs * traits->inputs + output] : 0;

	for (size_t k = 0; k < row->count; k++)
		sum += (double)row->value[k] * row->value[k] * yield[row->index[k]];
	return sum;
}

/* The two steps below return the sample's duality gap before the step. */
static double step_binary(const struct ascent *ascent, size_t sample, const float *outputs)
{
	float side = 2 * ascent->objective->targets[sample] - 1, *dual = &ascent->duals[sample];
	double miss = 1 - (double)side * outputs[0], mass = -side * *dual;
	double gap = miss > 0 ? (1 - mass) * miss : -mass * miss;
	float next;

	if (gap == 0)
		return 0;
	next = -side * (float)fmin(1, fmax(0, mass + miss / response(ascent, sample, 0)));
	shift_weights(ascent, sample, 0, next - *dual);
	*dual = next;
	return gap;
}

/* Moves mass from the class with the lowest margin that has any, to the one with the highest. */
static double step_classes(const struct ascent *ascent, size_t sample, float *margins)
{
	size_t classes = ascent->objective->traits.outputs, from = classes, to = 0;
	size_t target = (size_t)ascent->objective->targets[sample];
	float *dual = ascent->duals + sample * classes, moved, mass;
	double gap;

	margins[target] -= 1;
	for (size_t j = 0; j < classes; j++) {
		if (margins[j] > margins[to])
			to = j;
		if (dual[j] + (j == target) > 0 && (from == classes || margins[j] < margins[from]))
			from = j;
	}
	if (from == classes || margins[to] == margins[from])
		return 0;
	gap = (double)margins[to] - margins[from];
	mass = dual[from] + (from == target);
	moved = (float)fmin(mass,
			    gap / (response(ascent, sample, to) + response(ascent, sample, from)));
	dual[from] -= moved;
	dual[to] += moved;
	shift_weights(ascent, sample, from, -moved);
	shift_weights(ascent, sample, to, moved);
	return mass * gap;
}

/* Sets the weights that correspond to the dual variables. */
static void start_ascent(const struct ascent *ascent, const struct admm *admm)
{
	const struct objective *objective = ascent->objective;
	size_t outputs = objective->traits.outputs;

	for (size_t k = 0; k < objective->count; k++) {
		double curvature = admm->stiffness[k] + objective->share * objective->penalty.l2 *
								objective->penalised[k];

		ascent->x[k] = (float)(admm->stiffness[k] / curvature * admm->centre[k]);
		ascent->yield[k] = (float)(1 / (curvature * (double)objective->total));
	}
	for (size_t i = 0; i < objective->samples; i++)
		for (size_t o = 0; o < outputs; o++)
			shift_weights(ascent, i, o, ascent->duals[i * outputs + o]);
}

void admm_solve_hinge(struct admm *admm, size_t step, float *x)
{
	struct objective *objective = solver_objective(&admm->env);
	struct ascent ascent = { objective, x, admm->duals, admm->work };
	uint32_t *order = xcalloc(objective->samples, sizeof(*order));
	double begin = clock_now(), goal = 0, gap = 1;

	start_ascent(&ascent, admm);
	for (size_t i = 0; i < objective->samples; i++)
		order[i] = (uint32_t)i;
	for (size_t pass = 0; pass < admm->params.passes && gap > goal; pass++) {
		struct rng rng = rng_make(admm->env.seed, RNG_SHUFFLE, pass, step);

		rng_shuffle(&rng, order, objective->samples);
		gap = 0;
		for (size_t i = 0; i < objective->samples; i++) {
			objective_outputs(objective, order[i], x, objective->outputs);
			gap += objective->traits.outputs == 1
				       ? step_binary(&ascent, order[i], objective->outputs)
				       : step_classes(&ascent, order[i], objective->outputs);
		}
		if (pass == 0)
			goal = admm->params.tolerance * gap;
	}
	free(order);
	objective->busy_s += clock_now() - begin;
}

/* Solves the local problem of a smooth loss by L-BFGS with a diagonal preconditioner: Nocedal and
 * Wright, "Numerical Optimization", 2006, section 7.2. */
#include <math.h>
#include <string.h>

#include "runtime/methods/solver/admm.h"
#include "runtime/sync/core/norms.h"

static const double SUFFICIENT = 1e-4; /* Armijo constant */
static const double ROUNDING = 1e-12;  /* smaller relative decreases are lost in float32 */

struct search {
	struct admm *admm;
	size_t count, passes;
	float *grad, *direction, *trial, *trial_grad;
	float *moves, *changes; /* [ADMM_PAIRS] steps of x and of the gradient, used cyclically */
	double products[ADMM_PAIRS];
	size_t pairs;
	double value, gain; /* gain: the factor of the preconditioner */
};

static void add_scaled(float *x, double factor, const float *y, size_t count)
{
	for (size_t k = 0; k < count; k++)
		x[k] = (float)(x[k] + factor * y[k]);
}

static double diagonal(const struct admm *admm, size_t k)
{
	const struct objective *objective = solver_objective(&admm->env);

	return admm->stiffness[k] + admm->curvature[k] +
	       objective->share * objective->penalty.l2 * objective->penalised[k];
}

/* The squared norm of a gradient under the preconditioner. */
static double squared_norm(const struct search *search, const float *grad)
{
	double sum = 0;

	for (size_t k = 0; k < search->count; k++)
		sum += (double)grad[k] * grad[k] / diagonal(search->admm, k);
	return sum;
}

static double local_value(struct search *search, const float *x, float *grad)
{
	const struct admm *admm = search->admm;
	double value = objective_value(solver_objective(&admm->env), x, grad);

	for (size_t k = 0; k < search->count; k++) {
		double distance = (double)x[k] - admm->centre[k];

		value += admm->stiffness[k] * distance * distance / 2;
		grad[k] = (float)(grad[k] + admm->stiffness[k] * distance);
	}
	search->passes++;
	return value;
}

/* The two-loop recursion. A step subtracts the direction. */
static void find_direction(struct search *search)
{
	size_t count = search->count;
	size_t oldest = search->pairs > ADMM_PAIRS ? search->pairs - ADMM_PAIRS : 0;
	float *direction = memcpy(search->direction, search->grad, count * sizeof(float));
	double alpha[ADMM_PAIRS] = { 0 };

	for (size_t pair = search->pairs; pair-- > oldest;) {
		size_t i = pair % ADMM_PAIRS;

		alpha[i] = norms_dot(search->moves + i * count, direction, count) /
			   search->products[i];
		add_scaled(direction, -alpha[i], search->changes + i * count, count);
	}
	for (size_t k = 0; k < count; k++)
		direction[k] = (float)(direction[k] * search->gain / diagonal(search->admm, k));
	for (size_t pair = oldest; pair < search->pairs; pair++) {
		size_t i = pair % ADMM_PAIRS;
		double beta = norms_dot(search->changes + i * count, direction, count);

		add_scaled(direction, alpha[i] - beta / search->products[i],
			   search->moves + i * count, count);
	}
}

/* Finds a lower point along the direction. Returns false if the passes run out first. */
static bool search_line(struct search *search, const float *x)
{
	size_t count = search->count;
	double slope = norms_dot(search->grad, search->direction, count), length = 1;

	/* The first step is always completed, so that every iteration makes progress. */
	while (slope > 0 && length > ROUNDING &&
	       (search->passes < search->admm->params.passes || search->pairs == 0)) {
		double value, end_slope;

		memcpy(search->trial, x, count * sizeof(*x));
		add_scaled(search->trial, -length, search->direction, count);
		value = local_value(search, search->trial, search->trial_grad);
		end_slope = norms_dot(search->trial_grad, search->direction, count);
		/* By convexity, the slope proves a decrease that rounding hides in the values. */
		if (end_slope >= 0 || value <= search->value - SUFFICIENT * length * slope) {
			search->value = value;
			return true;
		}
		length *= fmin(0.9, fmax(1e-3, slope / (slope - end_slope)));
	}
	return false;
}

/* Moves x to the trial point. Returns false if rounding has hidden the curvature. */
static bool take_step(struct search *search, float *x)
{
	size_t count = search->count, i = search->pairs++ % ADMM_PAIRS;
	float *move = search->moves + i * count, *change = search->changes + i * count;

	for (size_t k = 0; k < count; k++) {
		move[k] = search->trial[k] - x[k];
		change[k] = search->trial_grad[k] - search->grad[k];
		x[k] = search->trial[k];
		search->grad[k] = search->trial_grad[k];
	}
	search->products[i] = norms_dot(move, change, count);
	if (search->products[i] <= 0)
		return false;
	search->gain = search->products[i] / squared_norm(search, change);
	return true;
}

void admm_solve_smooth(struct admm *admm, float *x)
{
	size_t count = admm->env.count;
	struct search search = { .admm = admm,
				 .count = count,
				 .grad = admm->work,
				 .direction = admm->work + count,
				 .trial = admm->work + 2 * count,
				 .trial_grad = admm->work + 3 * count,
				 .moves = admm->work + 4 * count,
				 .changes = admm->work + (4 + ADMM_PAIRS) * count,
				 .gain = 1 };
	double goal;

	search.value = local_value(&search, x, search.grad);
	goal = fmax(pow(admm->params.tolerance, 2) * squared_norm(&search, search.grad),
		    ROUNDING * search.value);
	do
		find_direction(&search);
	while (search_line(&search, x) && take_step(&search, x) &&
	       squared_norm(&search, search.grad) > goal);
}

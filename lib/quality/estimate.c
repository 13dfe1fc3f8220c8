/*
 * The step factor is a product of four terms, each of a ratio that the sketches measure:
 *
 *	agreement	|mean gradient|^2 / mean |own gradient|^2
 *	skew		persistent variance of the gradients over the ranks / mean |own gradient|^2
 *	lag		spread of the weights / |mean update|
 *	cosine		between a gradient and its compressed form
 *	backlog		|low-rank residual| / |gradient|, which replaces the cosine if it costs more
 *
 * The constants are fitted to other seeds than those of tests/bench/quality and, except for the
 * backlog's, to other models.
 */
#include "lib/quality/estimate.h"

#include <math.h>

enum { FEWEST_STEPS = 16 };

static const double DECAY = 0.97;				   /* for each sketch */
static const double AGREEMENT_POWER = -0.27, COSINE_POWER = -0.18; /* the latter of its square */
static const double IID_SKEW = 0.02;	 /* what sampling noise leaves in the running means */
static const double ADAPTIVE_SKEW = 3.2; /* normalising moves the optimum */
static const double PER_LAG = 0.015, PER_SQUARED_LAG = 0.001, PER_SKEWED_LAG = 0.3;
static const double PER_STALE_DOUBLING = 0.15;
static const double COMPRESSED_LAG = 15; /* most; the unsent part of updates does little harm */
static const double FULL_GAIN = 0.8;	 /* smaller gains are more than noise */
static const double ADAPTIVE_BACKLOG = 0.08, PLAIN_BACKLOG = 0.004; /* for its square */
static const double LONG_BACKLOG = 0.018; /* for its fourth power, if adaptive */
static const double LARGEST = 20;

struct moments {
	double mean[SKETCH_SIZE];
	double square;	 /* of the mean */
	double variance; /* over the ranks */
};

static const struct sketch *sketch_at(const struct estimate_step *step, size_t rank)
{
	return (const void *)((const char *)step->first + rank * step->stride);
}

/* Returns false unless all ranks have the vector, with finite values. */
static bool moments_of(struct moments *out, const struct estimate_step *step, enum sketch_vector v)
{
	double ranks = (double)step->ranks;

	*out = (struct moments){ 0 };
	for (size_t i = 0; i < step->ranks; i++)
		if (!sketch_has(sketch_at(step, i), v))
			return false;
	for (int k = 0; k < SKETCH_SIZE; k++) {
		for (size_t i = 0; i < step->ranks; i++)
			out->mean[k] += sketch_at(step, i)->x[v][k] / ranks;
		for (size_t i = 0; i < step->ranks; i++)
			out->variance += pow(sketch_at(step, i)->x[v][k] - out->mean[k], 2) / ranks;
		out->square += pow(out->mean[k], 2);
	}
	return isfinite(out->variance);
}

static void add(double *sum, double x)
{
	*sum = DECAY * *sum + x;
}

void estimate_add(struct estimate *estimate, const struct estimate_step *step)
{
	struct moments m[SKETCH_VECTORS];
	bool has[SKETCH_VECTORS];
	double product = 0;

	if (step->first->flags & SKETCH_FIRST)
		*estimate = (struct estimate){ 0 };
	for (enum sketch_vector v = 0; v < SKETCH_VECTORS; v++) {
		has[v] = moments_of(&m[v], step, v);
		if (!has[v])
			continue;
		add(&estimate->variance[v], m[v].variance);
		add(&estimate->square[v], m[v].square);
	}
	if (has[SKETCH_WANTED] && has[SKETCH_APPLIED]) {
		for (int k = 0; k < SKETCH_SIZE; k++)
			product += m[SKETCH_WANTED].mean[k] * m[SKETCH_APPLIED].mean[k];
		add(&estimate->product, product);
	}
	if (step->staleness >= 0)
		add(&estimate->staleness, (1 - DECAY) * step->staleness);
	estimate->flags = step->first->flags;
	estimate->steps += has[SKETCH_GRADIENT] || has[SKETCH_WANTED];
}

static double ratio(double a, double b, double otherwise)
{
	return b > 0 ? a / b : otherwise;
}

/* The length of the applied update along the wanted one, relative to that. */
static double gain_of(const struct estimate *e)
{
	return fmax(ratio(e->product, e->square[SKETCH_WANTED], 1), 1 / LARGEST);
}

static double compression_term(const struct estimate *e)
{
	double cosine2 =
		ratio(pow(e->product, 2), e->square[SKETCH_WANTED] * e->square[SKETCH_APPLIED], 1);
	double term = pow(cosine2, COSINE_POWER);
	double backlog2 = ratio(e->square[SKETCH_BIAS], e->square[SKETCH_WANTED], 0);

	if (e->flags & SKETCH_ADAPTIVE)
		return fmax(term, 1 + (ADAPTIVE_BACKLOG + LONG_BACKLOG * backlog2) * backlog2);
	return fmax(term * fmax(FULL_GAIN / gain_of(e), 1), 1 + PLAIN_BACKLOG * backlog2);
}

/* If the gradients stay on a GPU, the updates take their place. An outer optimizer that lengthens
 * the steps gets no credit, because that helps only if the learning rate is low. */
static void replica_terms(const struct estimate *e, double terms[ESTIMATE_CAUSES])
{
	enum sketch_vector v = e->square[SKETCH_GRADIENT] > 0 ? SKETCH_GRADIENT : SKETCH_WANTED;
	double own = e->square[v] + e->variance[v];
	double skew = fmax(ratio(e->variance[SKETCH_BIAS], own, 0) - IID_SKEW, 0);
	double lag = sqrt(ratio(e->variance[SKETCH_WEIGHT], e->square[SKETCH_WANTED], 0));

	if (e->flags & SKETCH_COMPRESSED)
		lag = fmin(lag, COMPRESSED_LAG);
	terms[ESTIMATE_DRIFT] = 1 + (PER_LAG + PER_SQUARED_LAG * lag) * lag;
	terms[ESTIMATE_SKEW] = 1 + PER_SKEWED_LAG * skew * lag / terms[ESTIMATE_DRIFT];
	if (e->flags & SKETCH_ASYNCHRONOUS)
		terms[ESTIMATE_DRIFT] *= 1 + PER_STALE_DOUBLING * log2(1 + e->staleness);
	else
		terms[ESTIMATE_DRIFT] /= sqrt(fmin(gain_of(e), 1));
	if (e->flags & SKETCH_ADAPTIVE) {
		terms[ESTIMATE_ADAPTIVE] = pow(ratio(e->square[v], own, 1), AGREEMENT_POWER);
		terms[ESTIMATE_SKEW] *= exp(ADAPTIVE_SKEW * skew);
	}
}

double estimate_factor(const struct estimate *estimate, enum estimate_cause *cause)
{
	double terms[ESTIMATE_CAUSES] = { 1, 1, 1, 1 }, factor = 1;
	enum estimate_cause largest = 0;

	if (!(estimate->flags & SKETCH_INEXACT))
		return 1;
	if (estimate->steps < FEWEST_STEPS)
		return NAN;
	if (estimate->flags & SKETCH_REPLICATED)
		terms[ESTIMATE_COMPRESSION] = compression_term(estimate);
	else
		replica_terms(estimate, terms);
	for (enum estimate_cause c = 0; c < ESTIMATE_CAUSES; c++) {
		factor *= terms[c];
		largest = terms[c] > terms[largest] ? c : largest;
	}
	if (cause)
		*cause = largest;
	return fmin(fmax(factor, 1), LARGEST);
}

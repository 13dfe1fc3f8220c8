/*
 * Robust aggregation. Median and trimmed mean: Yin, Chen, Ramchandran and Bartlett,
 * "Byzantine-robust distributed learning: towards optimal statistical rates", ICML 2018. Krum:
 * Blanchard, El Mhamdi, Guerraoui and Stainer, "Machine learning with adversaries: Byzantine
 * tolerant gradient descent", NIPS 2017.
 */
#include "runtime/sync/aggregate.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "runtime/sync/core/norms.h"

struct aggregate {
	enum aggregate_rule rule;
	size_t n, tolerate;
	double *values;	      /* [n], of one coordinate, or of one row's distances */
	double *score;	      /* [n] */
	size_t *chosen, mean; /* rows, [mean] of them, by rules that choose */
};

const char *const aggregate_rules[] = { "median", "trimmed_mean", "majority",
					"krum",	  "multi_krum",	  NULL };

bool aggregate_rule_chooses(enum aggregate_rule rule)
{
	return rule == AGGREGATE_KRUM || rule == AGGREGATE_MULTI_KRUM;
}

bool aggregate_chooses(const struct aggregate *aggregate)
{
	return aggregate_rule_chooses(aggregate->rule);
}

size_t aggregate_needs(enum aggregate_rule rule, size_t tolerate)
{
	return 2 * tolerate + (aggregate_rule_chooses(rule) ? 3 : 1);
}

struct aggregate *aggregate_new(enum aggregate_rule rule, size_t n, size_t tolerate,
				struct error *err)
{
	struct aggregate *aggregate;

	if (n < aggregate_needs(rule, tolerate)) {
		error_set(err,
			  "aggregation rule '%s' needs %zu ranks to tolerate %zu Byzantine "
			  "(faulty) rank%s, but the run has only %zu",
			  aggregate_rules[rule], aggregate_needs(rule, tolerate), tolerate,
			  tolerate == 1 ? "" : "s", n);
		return NULL;
	}
	aggregate = xcalloc(1, sizeof(*aggregate));
	*aggregate = (struct aggregate){ .rule = rule, .n = n, .tolerate = tolerate };
	aggregate->values = xcalloc(n, sizeof(*aggregate->values));
	aggregate->score = xcalloc(n, sizeof(*aggregate->score));
	aggregate->chosen = xcalloc(n, sizeof(*aggregate->chosen));
	aggregate->mean = rule == AGGREGATE_MULTI_KRUM ? n - tolerate - 2 : 1;
	return aggregate;
}

void aggregate_free(struct aggregate *aggregate)
{
	if (!aggregate)
		return;
	free(aggregate->values);
	free(aggregate->score);
	free(aggregate->chosen);
	free(aggregate);
}

void aggregate_distances(const struct aggregate *aggregate, const float *const *rows, size_t count,
			 float *distance)
{
	size_t n = aggregate->n;

	for (size_t i = 0; i < n; i++)
		for (size_t j = 0; j <= i; j++)
			distance[i * n + j] = distance[j * n + i] =
				(float)norms_squared_distance(rows[i], rows[j], count);
}

/* Krum score of row i: the sum of its n - tolerate - 2 smallest distances to others. A row with
 * values that are not finite is infinitely far from all others. */
static double score_of(const struct aggregate *aggregate, const float *distance, size_t i)
{
	size_t count = 0;
	double sum = 0;

	for (size_t j = 0; j < aggregate->n; j++) {
		double apart = distance[i * aggregate->n + j];

		if (j != i)
			aggregate->values[count++] = isfinite(apart) ? apart : (double)INFINITY;
	}
	numbers_sort(aggregate->values, count);
	for (size_t k = 0; k < aggregate->n - aggregate->tolerate - 2; k++)
		sum += aggregate->values[k];
	return sum;
}

int aggregate_choose(struct aggregate *aggregate, const float *distance, struct error *err)
{
	for (size_t i = 0; i < aggregate->n; i++)
		aggregate->score[i] = score_of(aggregate, distance, i);
	for (size_t k = 0; k < aggregate->mean; k++) {
		size_t best = 0;

		for (size_t i = 1; i < aggregate->n; i++)
			if (aggregate->score[i] < aggregate->score[best])
				best = i;
		if (!isfinite(aggregate->score[best]))
			return error_set(err,
					 "too many ranks sent NaN or infinite gradients; "
					 "sync.tolerate allows only %zu",
					 aggregate->tolerate);
		aggregate->chosen[k] = best;
		aggregate->score[best] = (double)INFINITY;
	}
	return 0;
}

static double trimmed_mean(double *x, size_t count, size_t trim)
{
	double sum = 0;

	numbers_sort(x, count);
	for (size_t i = trim; i < count - trim; i++)
		sum += x[i];
	return sum / (double)(count - 2 * trim);
}

static double majority(double *x, size_t count)
{
	size_t plus = 0, minus = 0;
	double size;

	for (size_t i = 0; i < count; i++) {
		plus += x[i] > 0;
		minus += x[i] < 0;
		x[i] = fabs(x[i]);
	}
	size = numbers_median(x, count);
	return plus == minus ? 0 : plus > minus ? size : -size;
}

/* Aggregates coordinate k of those rows where it is finite: other values come from Byzantine
 * ranks. */
static double mix_coordinate(struct aggregate *aggregate, const float *const *rows, size_t k)
{
	double *values = aggregate->values;
	size_t count = 0, refused;

	for (size_t i = 0; i < aggregate->n; i++)
		if (isfinite(rows[i][k]))
			values[count++] = rows[i][k];
	if (count == 0)
		return (double)NAN;
	if (aggregate->rule == AGGREGATE_MEDIAN)
		return numbers_median(values, count);
	if (aggregate->rule == AGGREGATE_MAJORITY)
		return majority(values, count);
	refused = aggregate->n - count;
	return trimmed_mean(values, count,
			    refused < aggregate->tolerate ? aggregate->tolerate - refused : 0);
}

static double mean_of_chosen(const struct aggregate *aggregate, const float *const *rows, size_t k)
{
	double sum = 0;

	for (size_t i = 0; i < aggregate->mean; i++)
		sum += rows[aggregate->chosen[i]][k];
	return sum / (double)aggregate->mean;
}

void aggregate_mix(struct aggregate *aggregate, const float *const *rows, size_t count, float *y)
{
	bool chooses = aggregate_chooses(aggregate);

	for (size_t k = 0; k < count; k++)
		y[k] = (float)(chooses ? mean_of_chosen(aggregate, rows, k)
				       : mix_coordinate(aggregate, rows, k));
}

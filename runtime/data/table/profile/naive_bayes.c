/* Naive Bayes classifier, which tells how well the other columns of a table predict one of them.
 * Even samples train it, odd ones test it. */
#include "runtime/data/table/profile/naive_bayes.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/table/profile/profile.h"

enum { MOST_SAMPLES = 4000, MOST_CLASSES = 64 };

/* One column, with a number for each distinct word. */
struct feature {
	double *x;     /* [samples]; NAN: missing */
	size_t levels; /* number of distinct words; 0: quantities */
};

static struct feature read_feature(const struct profile *profile, size_t column, bool words,
				   size_t samples)
{
	size_t step = profile_sampled(profile) / samples;
	struct feature feature = { .x = xcalloc(samples, sizeof(*feature.x)) };
	SCOPED(vocabulary_release) struct vocabulary known = { 0 };

	for (size_t i = 0; i < samples; i++) {
		const char *cell = profile_cell(profile, i * step, column);

		feature.x[i] = words ? vocabulary_add(&known, cell, strlen(cell))
				     : profile_number(profile, cell);
	}
	feature.levels = known.count;
	return feature;
}

/* Adds the log-likelihood of each class, from the frequencies of words with one added to each. */
static void add_words(const struct feature *feature, const struct feature *label, size_t samples,
		      double *scores)
{
	size_t classes = label->levels;
	SCOPED_FREE double *times = xcalloc(classes * feature->levels, sizeof(*times));
	SCOPED_FREE double *totals = xcalloc(classes, sizeof(*totals));

	for (size_t i = 0; i < samples; i += 2) {
		times[(size_t)label->x[i] * feature->levels + (size_t)feature->x[i]]++;
		totals[(size_t)label->x[i]]++;
	}
	for (size_t i = 1; i < samples; i += 2)
		for (size_t c = 0; c < classes; c++)
			scores[i * classes + c] +=
				log((times[c * feature->levels + (size_t)feature->x[i]] + 1) /
				    (totals[c] + (double)feature->levels));
}

struct normal {
	double count, mean, squares;
};

/* The same from a normal distribution for each class (Welford's update). */
static void add_numbers(const struct feature *feature, const struct feature *label, size_t samples,
			double *scores)
{
	size_t classes = label->levels;
	struct normal normals[MOST_CLASSES] = { 0 }, all = { 0 };

	for (size_t i = 0; i < samples; i += 2) {
		struct normal *both[] = { &normals[(size_t)label->x[i]], &all };

		for (size_t k = 0; k < 2 && !isnan(feature->x[i]); k++) {
			double distance = feature->x[i] - both[k]->mean;

			both[k]->mean += distance / ++both[k]->count;
			both[k]->squares += distance * (feature->x[i] - both[k]->mean);
		}
	}
	if (all.squares <= 0)
		return;
	for (size_t c = 0; c < classes; c++) {
		const struct normal *normal = &normals[c];
		double variance =
			(normal->squares + 1e-2 * all.squares / all.count) / (normal->count + 1);
		double mean = normal->count > 0 ? normal->mean : all.mean;

		for (size_t i = 1; i < samples; i += 2)
			if (!isnan(feature->x[i]))
				scores[i * classes + c] -=
					(log(variance) + pow(feature->x[i] - mean, 2) / variance) /
					2;
	}
}

static double find_skill(const struct feature *label, const double *scores, size_t samples)
{
	size_t classes = label->levels, right = 0, tested = samples / 2, most = 0;
	size_t times[MOST_CLASSES] = { 0 };

	for (size_t i = 1; i < samples; i += 2) {
		const double *row = scores + i * classes;
		size_t best = 0;

		for (size_t c = 1; c < classes; c++)
			best = row[c] > row[best] ? c : best;
		right += best == (size_t)label->x[i];
		times[(size_t)label->x[i]]++;
	}
	for (size_t c = 0; c < classes; c++)
		most = times[c] > most ? times[c] : most;
	return most == tested ? 0 : ((double)right - (double)most) / (double)(tested - most);
}

static void add_priors(const struct feature *label, size_t samples, double *scores)
{
	size_t classes = label->levels;
	double times[MOST_CLASSES] = { 0 };

	for (size_t i = 0; i < samples; i += 2)
		times[(size_t)label->x[i]]++;
	for (size_t i = 1; i < samples; i += 2)
		for (size_t c = 0; c < classes; c++)
			scores[i * classes + c] += log(times[c] + 1);
}

double naive_bayes_skill(const struct profile *profile, size_t column)
{
	size_t sampled = profile_sampled(profile);
	size_t samples = sampled < MOST_SAMPLES ? sampled : MOST_SAMPLES;
	struct feature label = read_feature(profile, column, true, samples);
	double *scores, skill;

	if (samples < 4 || label.levels < 2 || label.levels > MOST_CLASSES) {
		free(label.x);
		return 0;
	}
	scores = xcalloc(samples * label.levels, sizeof(*scores));
	add_priors(&label, samples, scores);
	for (size_t i = 0; i < profile->width; i++) {
		enum cell_kind kind = profile->columns[i].kind;
		struct feature feature;

		if (i == column || (kind != CELL_NUMBER && kind != CELL_CATEGORY))
			continue;
		feature = read_feature(profile, i, kind == CELL_CATEGORY, samples);
		if (feature.levels)
			add_words(&feature, &label, samples, scores);
		else
			add_numbers(&feature, &label, samples, scores);
		free(feature.x);
	}
	skill = find_skill(&label, scores, samples);
	free(scores);
	free(label.x);
	return skill;
}

/* The aggregates that a host may disclose about its rows, and their sums over hosts. */
#include "runtime/data/core/statistics.h"

#include <math.h>
#include <stdbool.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/data.h"
#include "runtime/data/text/vocabulary.h"

#define DOMINANT 0.99 /* fraction of the variance from which a few values could be computed */

/* The values of a series that lie strictly between two bounds. */
struct inner {
	double low, high;
	double least, most;
	struct statistics sums;
};

static void inner_scan(struct inner *inner, statistics_value *value, const void *arg, size_t count)
{
	struct statistics sums = { 0 };

	inner->least = INFINITY;
	inner->most = -INFINITY;
	for (size_t i = 0; i < count; i++) {
		double x = value(arg, i);

		if (!(x > inner->low && x < inner->high))
			continue;
		sums.mean += x;
		sums.count++;
		inner->least = fmin(inner->least, x);
		inner->most = fmax(inner->most, x);
	}
	sums.mean = inner->least == inner->most ? inner->least : sums.mean / sums.count;
	for (size_t i = 0; i < count; i++) {
		double x = value(arg, i);

		if (x > inner->low && x < inner->high)
			sums.squares += (x - sums.mean) * (x - sums.mean);
	}
	inner->sums = sums;
}

/* Excludes the value farthest from the mean. Returns false instead if even `spare` such values
 * could not reduce the sum of squares to `goal`. */
static bool inner_narrow(struct inner *inner, double spare, double goal)
{
	double below = inner->sums.mean - inner->least, above = inner->most - inner->sums.mean;

	if (inner->sums.squares == 0 ||
	    inner->sums.squares - 2 * spare * pow(fmax(below, above), 2) > goal)
		return false;
	if (below > above)
		inner->low = inner->least;
	else
		inner->high = inner->most;
	return true;
}

struct json *statistics_of(statistics_value *value, const void *arg, size_t count, size_t least)
{
	struct inner inner = { .low = -INFINITY, .high = INFINITY };
	struct json *json = json_object_new();
	struct statistics own = { 0 };
	double all, fewest;

	inner_scan(&inner, value, arg, count);
	if (inner.sums.count >= 2 * (double)least)
		own = inner.sums;
	all = own.count;
	fewest = all - (double)least + 1;
	while (all > 0 && inner.sums.count > fewest &&
	       inner_narrow(&inner, inner.sums.count - fewest, (1 - DOMINANT) * own.squares)) {
		inner_scan(&inner, value, arg, count);
		if (inner.sums.count >= fewest && inner.sums.squares < (1 - DOMINANT) * own.squares)
			own = inner.sums;
	}
	json_add_count(json, "count", (uint64_t)all);
	json_add_real(json, "mean", own.mean);
	json_add_real(json, "squares", own.squares);
	if (own.count < all && own.squares > 0)
		json_add_bool(json, "outliers", true);
	return json;
}

static double statistics_target(const void *dataset, size_t i)
{
	return ((const struct dataset *)dataset)->targets[i];
}

struct json *statistics_of_targets(const struct dataset *dataset, size_t least)
{
	return statistics_of(statistics_target, dataset, dataset->count, least);
}

/* The pairwise update of Chan, Golub and LeVeque, in which large means do not cancel. */
void statistics_add(struct statistics *sum, const struct json *part)
{
	double count = json_get_real(part, "count", 0), total = sum->count + count;
	double step = json_get_real(part, "mean", 0) - sum->mean;

	if (count == 0)
		return;
	sum->squares +=
		json_get_real(part, "squares", 0) + step * step * sum->count * count / total;
	sum->mean += step * (count / total);
	sum->count = total;
}

double statistics_deviation(const struct statistics *sum, double count)
{
	double deviation = sqrt(sum->squares / count);

	/* The mean of equal numbers has a rounding error. */
	return deviation > 1e-12 * fabs(sum->mean) ? deviation : 1;
}

struct json *statistics_of_words(const struct vocabulary *words, size_t least)
{
	struct json *json = json_array_new();

	for (size_t i = 0; i < words->count; i++) {
		struct json *pair;

		if (words->words[i].times < least)
			continue;
		pair = json_add_array(json, NULL);
		json_add_text(pair, NULL, words->words[i].text);
		json_add_count(pair, NULL, words->words[i].times);
	}
	return json;
}

void statistics_add_words(struct vocabulary *sum, const struct json *part)
{
	for (size_t i = 0; i < json_size(part); i++) {
		const char *word = json_text(json_at(json_at(part, i), 0));
		uint32_t id = vocabulary_add(sum, word, strlen(word));

		sum->words[id].times += json_count(json_at(json_at(part, i), 1), 1) - 1;
	}
}

struct json *statistics_of_classes(const struct dataset *dataset, size_t least)
{
	SCOPED_FREE size_t *counts = xcalloc(dataset->classes + 1, sizeof(*counts));
	struct json *json = json_array_new();

	for (size_t i = 0; i < dataset->count; i++)
		counts[(size_t)dataset->targets[i]]++;
	for (size_t i = 0; i < dataset->classes; i++)
		json_add_count(json, NULL, counts[i] < least ? 0 : counts[i]);
	return json;
}
